//! Tests of a driver with Kubernetes.

use super::*;
use crate::daemon::ports::Api;
use crate::types::objects::Regarding;

/// Records calls, and counts scrapes.
#[derive(Default)]
struct RecordedApi(RefCell<Vec<(CallNo, Call, Duration)>>, Cell<usize>);

impl Api for RecordedApi {
    fn call(&self, call: CallNo, request: Call, limit: Duration) {
        self.0.borrow_mut().push((call, request, limit));
    }

    fn scraped(&self) {
        self.1.set(self.1.get() + 1);
    }
}

const LIMIT: Duration = Duration::from_millis(700);

fn read(call: u64) -> Action {
    let request = Call::ReadLease { name: "f-group-a".to_owned() };
    Action::Api { call: CallNo(call), request, limit: LIMIT }
}

#[tokio::test]
async fn calls_and_scrapes_reach_the_api() {
    local(async {
        let bench = bench(vec![read(1)], |_, _| vec![read(2)]);
        let api = Rc::new(RecordedApi::default());
        bench.driver.set_api(api.clone());
        bench.driver.start();
        bench.driver.command(ClientId(1), "role", vec![]);
        let calls: Vec<_> = api.0.borrow().iter().map(|(call, _, limit)| (*call, *limit)).collect();
        assert_eq!(calls, [(CallNo(1), LIMIT), (CallNo(2), LIMIT)]);
        assert_eq!(api.1.get(), 0);
        let _ = bench.driver.snapshot();
        assert_eq!(api.1.get(), 1);
    })
    .await;
}

#[tokio::test]
async fn without_kubernetes_a_call_is_refused_once() {
    local(async {
        let event = Call::Event(crate::types::objects::Event {
            regarding: Regarding::Service("a".to_owned()),
            warning: false,
            reason: "A",
            note: String::new(),
        });
        let bench = bench(vec![], move |input, _| match input {
            Input::Command { .. } => {
                vec![Action::Api { call: CallNo(7), request: event.clone(), limit: LIMIT }]
            }
            _ => vec![],
        });
        assert!(!bench.driver.in_fleet());
        bench.driver.command(ClientId(1), "role", vec![]);
        let answers = bench.seen.borrow();
        let answers: Vec<_> = answers.iter().filter(|input| matches!(input, Input::Answered(_))).collect();
        let [Input::Answered(Answered { call: CallNo(7), answer: Answer::Refused { .. } })] =
            answers.as_slice()
        else {
            panic!("{answers:?}")
        };
    })
    .await;
}

#[tokio::test]
async fn shutdown_waits_until_the_engine_has_handed_over() {
    local(async {
        let bench = bench(vec![], |input, _| match input {
            Input::Terminate => vec![read(1)],
            Input::Answered(_) => vec![Action::Ended],
            _ => vec![],
        });
        let api = Rc::new(RecordedApi::default());
        bench.driver.set_api(api.clone());
        let mut end = std::pin::pin!(bench.driver.hand_over());
        let pending =
            std::future::poll_fn(|context| std::task::Poll::Ready(end.as_mut().poll(context).is_pending()));
        assert!(pending.await, "the engine waits for a result");
        assert_eq!(api.0.borrow().len(), 1);
        let answer = Answer::Read(None);
        bench.driver.handle(Input::Answered(Answered { call: CallNo(1), answer }));
        end.await;
    })
    .await;
}

#[tokio::test]
async fn a_member_is_ready_without_a_file_and_logs_the_error_once() {
    local(async {
        let bench = bench(vec![Action::Persist { save: SaveNo(1) }], |input, _| match input {
            Input::Persisted { upto: SaveNo(n @ 1..5), ok: false } => {
                vec![Action::Persist { save: SaveNo(n + 1) }]
            }
            _ => vec![],
        });
        bench.world.full.set(true);
        bench.driver.set_api(Rc::new(RecordedApi::default()));
        bench.driver.start();
        assert!(bench.driver.ready());
        until(|| bench.world.saves.borrow().len() >= 5 && !bench.driver.saving()).await;
        let lines = bench.world.done.borrow();
        assert_eq!(lines.iter().filter(|line| line.contains("not able to save")).count(), 1, "{lines:?}");
    })
    .await;
}
