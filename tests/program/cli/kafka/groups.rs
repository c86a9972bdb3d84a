//! Commits and generations.

use std::fs;

use bytes::Buf;
use rustix::process::Signal;

use super::fields::{array, damage, folder_of, string, take_string};
use super::{Client, batch, place_with_topic, produce, record, request, serve};
use crate::cli::support::Place;
use crate::waiting::wait_until;

const OFFSET_COMMIT: i16 = 8;
const OFFSET_FETCH: i16 = 9;
const JOIN_GROUP: i16 = 11;
const HEARTBEAT: i16 = 12;
const LEAVE_GROUP: i16 = 13;

impl Client {
    /// Commits for the group `g`, in topics with names of one letter. Returns their error codes.
    fn commit(&mut self, offsets: &[(&str, i64)]) -> Vec<i16> {
        let topics = offsets.iter().map(|(topic, offset)| {
            let partition = [&[0; 4][..], &offset.to_be_bytes(), &string("")].concat();
            [string(topic), array([partition])].concat()
        });
        let body = [string("g"), vec![0xFF; 4], string(""), vec![0xFF; 8], array(topics)].concat();
        let response = self.send(&request(OFFSET_COMMIT, 2, &body)).response();
        response[4..].chunks(13).map(|topic| (&topic[11..]).get_i16()).collect()
    }

    fn committed(&mut self, topic: &str) -> i64 {
        let body = [string("g"), array([[string(topic), array([vec![0; 4]])].concat()])].concat();
        (&self.send(&request(OFFSET_FETCH, 1, &body)).response()[15..]).get_i64()
    }

    /// Joins the group `g` as a new member. Returns the generation and the member's id.
    fn join(&mut self) -> (i32, String) {
        let protocols = array([[string("range"), vec![0; 4]].concat()]);
        let session = 60_000_i32.to_be_bytes().to_vec();
        let body = [string("g"), session, string(""), string("consumer"), protocols].concat();
        let response = self.send(&request(JOIN_GROUP, 0, &body)).response();
        let mut rest = &response[..];
        assert_eq!(rest.get_i16(), 0);
        let generation = rest.get_i32();
        let [_protocol, _leader, member] = [(); 3].map(|()| take_string(&mut rest));
        (generation, member)
    }

    fn leave(&mut self, member: &str) {
        let body = [string("g"), string(member)].concat();
        assert_eq!(self.send(&request(LEAVE_GROUP, 0, &body)).response(), [0, 0]);
    }
}

#[test]
fn a_negative_commit_drops_the_cursor() {
    let place = place_with_topic();
    place.run("logs create u").success();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    for negative in [-1, -3, i64::MIN] {
        assert_eq!(client.commit(&[("t", 2), ("u", 2)]), [0, 0]);
        // The second time, there is no cursor.
        for _ in 0..2 {
            assert_eq!(client.commit(&[("t", negative), ("u", 3)]), [0, 0]);
            assert_eq!([client.committed("t"), client.committed("u")], [-1, 3]);
        }
    }
    assert_eq!(client.commit(&[("u", -1), ("u", 3)]), [0, 0]);
    assert_eq!(client.committed("u"), 3, "the last one counts");
}

#[test]
fn a_damaged_or_missing_log_fails_only_its_own_partition() {
    let place = place_with_topic();
    for log in ["h", "m"] {
        place.run(&format!("logs create {log}")).success();
    }
    for word in ["one\n", "two\n", "last-word\n"] {
        place.run_with("--log t append", word.as_bytes()).success();
    }
    damage(&place, "last-word");
    fs::remove_dir_all(folder_of(&place, "m")).expect("removed");
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    let one = batch(0, None, &record(b'a'));
    assert_eq!(client.send(&produce(0, &one)).send(&produce(1, &one)).acknowledgement(), (56, -1));
    assert_eq!(
        client.commit(&[("t", 2), ("m", 1), ("h", 3)]),
        [0, 56, 0],
        "on the same connection"
    );
    assert_eq!(["t", "m", "h"].map(|topic| client.committed(topic)), [2, -1, 3]);
    let (_, said) = serving.stop(Signal::KILL);
    assert!(said.contains("group g, topic m, partition 0"), "{said}");
}

#[test]
fn a_generation_never_goes_back() {
    let place = Place::new();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    let (first, member) = client.join();
    client.leave(&member);
    let (second, member) = client.join();
    assert!(second > first, "after the group was empty");

    // In the middle of the rebalance.
    serving.stop(Signal::KILL);
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    let heartbeat = [string("g"), second.to_be_bytes().to_vec(), string(&member)].concat();
    assert_eq!(client.send(&request(HEARTBEAT, 0, &heartbeat)).response(), [0, 27]);
    client.leave(&member);

    let catalog = place.log().join("logs/catalog");
    wait_until("the empty group leaves the catalog", || {
        !String::from_utf8_lossy(&fs::read(&catalog).expect("read")).contains(&member)
    });
    serving.stop(Signal::KILL);
    let serving = serve(&place);
    assert!(Client::of(&serving).join().0 > second, "after the group was forgotten");
}
