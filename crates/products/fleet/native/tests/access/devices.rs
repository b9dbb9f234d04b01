//! The device files of a sandboxed program.

use crate::support::{Device, OWNER, assert_error, owner_rule, view_of};
use native::{AccessRule, Error};
use protocol::{
    fleet::Access,
    port::{DeviceError, HostDevice},
};
use std::{
    fs::{self, File},
    io::Read,
    sync::Arc,
};

async fn open(device: &Device, name: &str) -> Result<Arc<dyn HostDevice>, Error> {
    let rule = AccessRule { devices: device.paths(&[name]), ..owner_rule() };
    let wanted = Access { devices: device.paths(&[name]), ..Access::default() };
    let allowed = device.permissions(&[rule])?.allow(OWNER, &wanted, None)?;
    Ok(view_of(allowed).await?.devices[&device.path(name)].clone())
}

#[tokio::test]
async fn a_device_is_live_and_never_blocks_for_long() {
    let device = Device::new();
    device.fifo("pipe");
    device.link("by-id", "pipe");
    let port = open(&device, "by-id").await.unwrap();
    let mut buffer = [0; 4];
    assert!(!port.is_readable());
    assert_eq!(port.read(&mut buffer, 0, 1), Err(DeviceError::NotReady));
    fs::write(device.path("pipe"), "ping").unwrap();
    assert!(port.is_readable());
    assert_eq!((port.read(&mut buffer, 0, 1), &buffer), (Ok(4), b"ping"));
    assert_eq!(port.write(b"pong", 4, 1), Ok(4));
    File::open(device.path("pipe")).unwrap().read_exact(&mut buffer).unwrap();
    assert_eq!(&buffer, b"pong");
    let flood = vec![0; 4 << 20];
    assert!(port.write(&flood, 0, 1).unwrap() < flood.len());
    assert_eq!(port.write(&flood, 0, 1), Err(DeviceError::NotReady));
}

#[tokio::test]
async fn files_of_the_kernel_are_devices_with_positions_and_other_files_are_none() {
    let device = Device::new();
    let version = open(&device, "/proc/version").await.unwrap();
    let mut buffer = [0; 4];
    assert_eq!((version.read(&mut buffer, 1, 1), &buffer), (Ok(4), b"inux"));
    let full = open(&device, "/dev/full").await.unwrap();
    assert_eq!(full.write(b"x", 0, 1), Err(DeviceError::Failed));
    for (name, part) in [("secret", "no device"), ("app", "no device"), ("none", "no such file")] {
        assert_error(open(&device, name).await, Error::Refused, part);
    }
}
