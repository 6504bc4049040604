//! Credentials in files, such as mounted Secrets: read at the start, and again when they change.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::Duration;

use super::driver::Driver;
use crate::config::directives::CredentialFile;
use crate::config::system::read_regular;
use crate::types::action::Level;
use crate::types::input::Input;

/// How often the files are read. Their contents are compared, because Kubernetes replaces a mounted Secret by
/// changing a symbolic link.
const READ_INTERVAL: Duration = Duration::from_secs(2);

/// The files and their last contents.
pub(crate) struct Secrets {
    files: Vec<CredentialFile>,
    known: RefCell<Vec<Option<Content>>>,
}

/// A file's first two lines, or the error text. The lines are secret and must not be logged.
type Content = Result<[Option<String>; 2], String>;

impl Secrets {
    pub(crate) fn new(files: Vec<CredentialFile>) -> Self {
        let known = RefCell::new(vec![None; files.len()]);
        Self { files, known }
    }

    /// Reads all files and passes them to the engine. Blocks, so it may be called only during the start.
    pub(crate) fn read_first(&self, driver: &Driver) {
        let contents = self.paths().iter().map(|path| read(path)).collect();
        self.update(driver, contents);
    }

    /// Reads all files without blocking the loop, and passes those that changed to the engine.
    pub(crate) async fn read_again(&self, driver: &Driver) {
        let paths = self.paths();
        let reading = tokio::task::spawn_blocking(move || paths.iter().map(|path| read(path)).collect());
        if let Ok(contents) = reading.await {
            self.update(driver, contents);
        }
    }

    /// Reads the files periodically until the driver is dropped.
    pub(crate) async fn watch(self: Rc<Self>, driver: Weak<Driver>) {
        while !self.files.is_empty() {
            tokio::time::sleep(READ_INTERVAL).await;
            let Some(driver) = driver.upgrade() else { return };
            self.read_again(&driver).await;
        }
    }

    fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().map(|file| file.path.clone()).collect()
    }

    fn update(&self, driver: &Driver, contents: Vec<Content>) {
        for (index, (file, content)) in self.files.iter().zip(contents).enumerate() {
            // The borrow must end before the driver is called.
            let Some(before) =
                self.known.borrow_mut().get_mut(index).map(|known| known.replace(content.clone()))
            else {
                continue;
            };
            match content {
                content if before.as_ref() == Some(&content) => {}
                Ok([value, former]) => {
                    driver.handle(Input::Secret { secret: file.target.clone(), value, former });
                    if before.is_some() {
                        let text = format!(
                            "the credential file '{}' has changed and was read again",
                            file.path.display()
                        );
                        driver.journal().line(Level::Notice, None, &text);
                    }
                }
                // The previous credential stays in use: a file that is missing for a moment must not break
                // connections.
                Err(error) => {
                    let text =
                        format!("failed to read the credential file '{}': {error}", file.path.display());
                    driver.journal().line(Level::Warning, None, &text);
                }
            }
        }
    }
}

fn read(path: &Path) -> Content {
    let text = read_regular(path).map_err(|error| error.to_string())?;
    let text = String::from_utf8(text).map_err(|error| error.to_string())?;
    let mut lines = text.lines().map(|line| (!line.is_empty()).then(|| line.to_owned()));
    Ok([lines.next().flatten(), lines.next().flatten()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_is_the_credential_and_the_second_the_former_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pass");
        for (text, expected) in [
            ("se cret\n", [Some("se cret"), None]),
            ("a\r\nb\nc\n", [Some("a"), Some("b")]),
            ("x", [Some("x"), None]),
            ("", [None, None]),
            ("\n", [None, None]),
        ] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(read(&path), Ok(expected.map(|line| line.map(str::to_owned))), "{text:?}");
        }
        assert!(read(&dir.path().join("none")).unwrap_err().contains("No such file"));
        let fifo = dir.path().join("fifo");
        assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        assert!(read(&fifo).unwrap_err().contains("a FIFO"));
    }
}
