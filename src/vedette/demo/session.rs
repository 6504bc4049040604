//! What the steps of the demo share: the processes, their state, and the screen.

use std::cell::RefCell;
use std::io::Stdout;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::error::Error;
use super::events::{self, Events};
use super::processes::{Map, Place, Processes};
use super::scene::Scene;
use super::screen::Screen;
use super::text::{Line, Tone, millis};
use super::writer::{self, Ledger};
use super::{timeline, watch};

/// Time between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// Time between two pictures.
const FRAME: Duration = Duration::from_millis(100);
/// Width of the progress bar in columns.
const BAR: usize = 12;

/// The current step, for the progress line.
#[derive(Clone, Debug)]
struct Step {
    number: usize,
    of: usize,
    text: String,
    since: Instant,
}

/// The running demo. All its tasks run on one thread, so they share state without locks.
pub(super) struct Session<'a> {
    pub(super) processes: &'a mut Processes,
    /// Names and ports.
    pub(super) map: Map,
    /// State of the processes.
    pub(super) scene: Rc<RefCell<Scene>>,
    /// Events that the daemons publish.
    pub(super) events: Rc<RefCell<Events>>,
    /// Acknowledged writes.
    pub(super) ledger: Rc<RefCell<Ledger>>,
    screen: Rc<RefCell<Screen<Stdout>>>,
    step: Rc<RefCell<Option<Step>>>,
    /// The data node that the demo has killed.
    pub(super) down: Option<Place>,
    /// Tasks that query, subscribe, write and draw. They end with the session.
    tasks: JoinSet<()>,
}

impl<'a> Session<'a> {
    /// Starts to query and draw the processes. Must be called inside a `LocalSet`.
    pub(super) fn new(processes: &'a mut Processes, screen: Screen<Stdout>) -> Self {
        let map = processes.map();
        let mut session = Self {
            processes,
            map,
            scene: Rc::new(RefCell::new(Scene::new(map))),
            events: Rc::default(),
            ledger: Rc::default(),
            screen: Rc::new(RefCell::new(screen)),
            step: Rc::default(),
            down: None,
            tasks: JoinSet::new(),
        };
        for (index, node) in map.nodes.into_iter().enumerate() {
            session.tasks.spawn_local(watch::node(node, index, session.scene.clone()));
        }
        for (index, daemon) in map.daemons.into_iter().enumerate() {
            session.tasks.spawn_local(watch::daemon(daemon, index, session.scene.clone()));
            session.tasks.spawn_local(events::listen(daemon, session.events.clone()));
        }
        let (scene, ledger) = (session.scene.clone(), session.ledger.clone());
        let (screen, step) = (session.screen.clone(), session.step.clone());
        session.tasks.spawn_local(draw(scene, ledger, screen, step));
        session
    }

    pub(super) fn start_writer(&mut self) {
        self.scene.borrow_mut().writer.running = true;
        self.tasks.spawn_local(writer::write(self.map, self.ledger.clone(), self.events.clone()));
    }

    /// Prints a permanent line.
    pub(super) fn print(&self, line: &Line) {
        self.screen.borrow_mut().line(line);
    }

    pub(super) fn print_all(&self, lines: &[Line]) {
        lines.iter().for_each(|line| self.print(line));
    }

    pub(super) fn begin(&mut self, number: usize, of: usize, text: &str) {
        let step = Step { number, of, text: text.to_owned(), since: Instant::now() };
        if !self.live() {
            self.print(&headline(&step));
        }
        *self.step.borrow_mut() = Some(step);
    }

    /// Ends the step and prints its duration.
    pub(super) fn done(&mut self) {
        let Some(step) = self.step.borrow_mut().take() else { return };
        let took = format!("{} ms", super::text::grouped(millis(step.since.elapsed())));
        if self.live() {
            self.print(&headline(&step).and(Tone::Dim, format!("  {took}")));
        } else {
            self.print(&Line::default().to(6).and(Tone::Dim, format!("done after {took}")));
        }
    }

    /// Prints the picture as permanent lines.
    pub(super) fn show_picture(&self) {
        let glyphs = self.screen.borrow().look().glyphs;
        self.sync_writer();
        let lines = self.scene.borrow().draw(&glyphs);
        self.print_all(&lines);
    }

    /// Prints a timeline as a table.
    pub(super) fn show_timeline(&self, title: &str, timeline: &timeline::Timeline) {
        let glyphs = self.screen.borrow().look().glyphs;
        self.print_all(&timeline.draw(title, &glyphs));
    }

    /// Whether the picture is redrawn in place.
    pub(super) fn live(&self) -> bool {
        self.screen.borrow().look().live
    }

    /// Waits until `done` returns true, for `limit` at most. Fails if a process ends unexpectedly or the
    /// output is closed.
    pub(super) async fn wait(
        &mut self,
        what: &str,
        limit: Duration,
        mut done: impl FnMut(&Scene, &Ledger, &Events) -> bool,
    ) -> Result<(), Error> {
        let deadline = Instant::now() + limit;
        loop {
            self.check(what)?;
            if done(&self.scene.borrow(), &self.ledger.borrow(), &self.events.borrow()) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Error::TooLong { what: what.to_owned(), limit, detail: self.detail() });
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns an error if a process has ended unexpectedly or the output is closed.
    pub(super) fn check(&mut self, what: &str) -> Result<(), Error> {
        self.processes.check(what, self.down)?;
        self.writable()
    }

    /// Returns an error if the output is closed.
    pub(super) fn writable(&self) -> Result<(), Error> {
        let failure = self.screen.borrow_mut().failure();
        failure.map_or(Ok(()), |source| Err(Error::Output { source }))
    }

    /// The state of the demo, for an error message.
    fn detail(&self) -> String {
        let picture = self.scene.borrow().draw(&super::text::Glyphs::ASCII);
        let picture: String = picture.iter().map(|line| format!("\n{}", line.render(false))).collect();
        format!("{picture}{}", self.processes.daemon_logs())
    }

    fn sync_writer(&self) {
        sync_writer(&mut self.scene.borrow_mut(), &self.ledger.borrow());
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.screen.borrow_mut().clear();
    }
}

fn headline(step: &Step) -> Line {
    Line::default().and(Tone::Dim, format!("[{}/{}] ", step.number, step.of)).and(Tone::Strong, &step.text)
}

fn sync_writer(scene: &mut Scene, ledger: &Ledger) {
    scene.writer.acknowledged = ledger.total;
    scene.writer.at = ledger.at;
}

/// Draws the picture again and again. Returns only if the output is no terminal.
async fn draw(
    scene: Rc<RefCell<Scene>>,
    ledger: Rc<RefCell<Ledger>>,
    screen: Rc<RefCell<Screen<Stdout>>>,
    step: Rc<RefCell<Option<Step>>>,
) {
    if !screen.borrow().look().live {
        return;
    }
    loop {
        sync_writer(&mut scene.borrow_mut(), &ledger.borrow());
        let glyphs = screen.borrow().look().glyphs;
        let mut lines = vec![Line::default()];
        lines.extend(scene.borrow().draw(&glyphs));
        if let Some(step) = step.borrow().as_ref() {
            lines.push(Line::default());
            let full = BAR * step.number.saturating_sub(1) / step.of.max(1);
            let took = step.since.elapsed().as_secs_f64();
            let bar = Line::default().to(2).and(Tone::Good, glyphs.full.repeat(full));
            let bar = bar.and(Tone::Dim, glyphs.empty.repeat(BAR - full)).and(Tone::Plain, "  ");
            lines.push(bar.and(Tone::Wait, &step.text).and(Tone::Dim, format!("  {took:.1} s")));
        }
        screen.borrow_mut().picture(&lines);
        sleep(FRAME).await;
    }
}
