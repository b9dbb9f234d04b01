//! Real packets between hosts in namespaces.

use links::{Links, Profile};
use std::{io, net::Ipv4Addr};

/// Whether the first host gets an answer from a closed port at this address within `seconds`.
fn answers(links: &Links, address: Ipv4Addr, seconds: u32) -> io::Result<bool> {
    let program = format!(
        "import errno, socket; socket.setdefaulttimeout({seconds}); \
         print(socket.socket().connect_ex(('{address}', 9)) == errno.ECONNREFUSED)"
    );
    Ok(links.host(0).shell(&format!("python3 -c \"{program}\""))? == "True\n")
}

#[test]
fn a_transfer_counts_only_at_its_two_hosts() -> io::Result<()> {
    let links = Links::new(&Profile::Far.links(3), 1)?;
    links.time_tcp(0, 1, 1_000_000)?;
    assert!(links.traffic(0).sent_bytes > 1_000_000, "{:?}", links.traffic(0));
    assert!(links.traffic(1).received_bytes > 1_000_000, "{:?}", links.traffic(1));
    assert!(links.traffic(1).sent_bytes < 200_000, "{:?}", links.traffic(1));
    assert_eq!(links.traffic(2).received_bytes, 0);
    Ok(())
}

#[test]
fn a_host_answers_only_at_its_current_address_while_both_links_are_up() -> io::Result<()> {
    let links = Links::new(&Profile::Near.links(2), 1)?;
    let address = links.address(1);
    for host in 0..2 {
        links.cut(host);
        assert!(!answers(&links, address, 1)?);
        links.heal(host);
        assert!(answers(&links, address, 60)?);
    }
    links.change_address(1)?;
    assert!(!answers(&links, address, 1)?);
    assert!(answers(&links, links.address(1), 60)?);
    Ok(())
}
