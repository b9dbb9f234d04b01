//! Reads key presses on a separate thread, because reading from a terminal blocks.

use super::view::KeyPress;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};
use tokio::sync::mpsc;

/// The maximum number of unread keys. Further ones are dropped.
const MAX_UNREAD: usize = 64;
/// How long the thread waits for a key before it checks whether to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The thread that reads keys. Dropping this stops it.
pub(super) struct KeyReader {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl KeyReader {
    pub(super) fn read() -> io::Result<(Self, mpsc::Receiver<KeyPress>)> {
        let (sender, receiver) = mpsc::channel(MAX_UNREAD);
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = std::thread::Builder::new()
            .name("keys".into())
            .spawn(move || read(&stopped, &sender))?;
        Ok((Self { stop, thread: Some(thread) }, receiver))
    }
}

impl Drop for KeyReader {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread cannot panic: it only reads and sends.
            let _ended = thread.join();
        }
    }
}

/// Reads keys until `stop` is set or the terminal can no longer be read.
fn read(stop: &AtomicBool, keys: &mpsc::Sender<KeyPress>) {
    while !stop.load(Ordering::Relaxed) {
        let event = match event::poll(POLL_INTERVAL) {
            Ok(false) => continue,
            Ok(true) => event::read(),
            Err(error) => Err(error),
        };
        let Ok(event) = event else { return };
        if let Some(key) = key_of(&event)
            && let Err(mpsc::error::TrySendError::Closed(_)) = keys.try_send(key)
        {
            return;
        }
    }
}

/// The key that a terminal event stands for.
fn key_of(event: &Event) -> Option<KeyPress> {
    let key = match event {
        Event::Resize(..) => return Some(KeyPress::Redraw),
        Event::Key(key) if key.kind != KeyEventKind::Release => key,
        _ => return None,
    };
    let control = key.modifiers.contains(KeyModifiers::CONTROL);
    Some(match key.code {
        KeyCode::Char('c') if control => KeyPress::Quit,
        KeyCode::Char('q') | KeyCode::Esc => KeyPress::Quit,
        KeyCode::Char('j') | KeyCode::Down => KeyPress::Down,
        KeyCode::Char('k') | KeyCode::Up => KeyPress::Up,
        KeyCode::PageDown => KeyPress::PageDown,
        KeyCode::PageUp => KeyPress::PageUp,
        KeyCode::Home => KeyPress::Home,
        KeyCode::Tab => KeyPress::SwitchList,
        KeyCode::Char('s') => KeyPress::Sort,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ratatui::crossterm::event::KeyEvent;

    #[test]
    fn keys_work_as_the_help_describes() {
        let pressed = |code, modifiers| key_of(&Event::Key(KeyEvent::new(code, modifiers)));
        let none = KeyModifiers::NONE;
        assert_eq!(pressed(KeyCode::Char('q'), none), Some(KeyPress::Quit));
        assert_eq!(pressed(KeyCode::Esc, none), Some(KeyPress::Quit));
        assert_eq!(pressed(KeyCode::Char('c'), KeyModifiers::CONTROL), Some(KeyPress::Quit));
        assert_eq!(pressed(KeyCode::Char('c'), none), None);
        assert_eq!(pressed(KeyCode::Down, none), Some(KeyPress::Down));
        assert_eq!(pressed(KeyCode::Tab, none), Some(KeyPress::SwitchList));
        assert_eq!(pressed(KeyCode::Char('s'), none), Some(KeyPress::Sort));
        assert_eq!(key_of(&Event::Resize(80, 24)), Some(KeyPress::Redraw));
    }
}
