//! Locks that stay usable after a thread that held them panicked.
//!
//! Use them for data that is consistent between any two statements, or whose owner stops after a
//! panic. Where a panic could leave the data half changed, use `Mutex::lock` and `expect`.
//! Never hold a guard across an `await`.

use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Takes the lock, even if it is poisoned.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The data behind a lock to which the caller has exclusive access.
pub fn get_mut<T>(mutex: &mut Mutex<T>) -> &mut T {
    mutex.get_mut().unwrap_or_else(PoisonError::into_inner)
}

/// Takes the lock for reading, even if it is poisoned.
pub fn read_lock<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

/// Takes the lock for writing, even if it is poisoned.
pub fn write_lock<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::panic::catch_unwind;

    #[test]
    fn locks_stay_usable_after_their_holder_panicked() {
        let (mut mutex, shared) = (Mutex::new(1), RwLock::new(2));
        let panicked = catch_unwind(|| {
            let _guards = (lock(&mutex), write_lock(&shared));
            panic!("a test panics here");
        });
        assert!(panicked.is_err() && mutex.is_poisoned() && shared.is_poisoned());
        *get_mut(&mut mutex) += 10;
        *write_lock(&shared) += 10;
        assert_eq!((*lock(&mutex), *read_lock(&shared)), (11, 12));
    }
}
