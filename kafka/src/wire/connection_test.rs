use tokio::io::{DuplexStream, duplex};
use tokio::time::sleep;

use super::*;

/// Sends a request of this size every second for a minute. Returns the error, and after how many seconds it occurred.
async fn exchanged(bytes: usize, broker: impl AsyncFnOnce(&mut DuplexStream)) -> Option<(String, u64)> {
    let ((mut own, mut other), (requests, mut incoming), (news, _news)) =
        (duplex(1_000), channel(OPEN_MAX), channel(OPEN_MAX));
    let (sender, began) = (EventSender { side: Side::Target, number: 1, news }, TaskInstant::now());
    let open = Mutex::default();
    let send = async {
        for correlation in 0..60 {
            let frame = Frame { parts: vec![vec![0; bytes].into()] };
            requests.try_send(Request { correlation, frame, wait: Duration::ZERO }).unwrap();
            sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        outcome = exchange(&mut own, None, None, &mut incoming, &open, &sender) => Some((outcome.unwrap_err().text, began.elapsed().as_secs())),
        _ = async { tokio::join!(send, broker(&mut other)) } => None,
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_broker_is_given_up_although_its_buffer_takes_further_requests() {
    assert_eq!(exchanged(1, async |_| ()).await, Some(("the broker does not answer".to_owned(), 6)));
}

#[tokio::test(start_paused = true)]
async fn a_broker_behind_a_slow_link_is_not_given_up() {
    let slowly = async |stream: &mut DuplexStream| {
        for _ in 0..60 {
            sleep(Duration::from_secs(1)).await;
            stream.read_exact(&mut [0; 100]).await.unwrap();
        }
    };
    assert_eq!(exchanged(100_000, slowly).await, None);
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_is_too_large_or_for_another_request_ends_the_connection() {
    for (length, correlation, why) in [(ANSWER_BYTES_MAX as i32 + 1, 0, "invalid length"), (4, 9, "another request")] {
        let answer = [length, correlation].map(i32::to_be_bytes).concat();
        let (error, _) = exchanged(1, async |stream| stream.write_all(&answer).await.unwrap()).await.unwrap();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn silence_counts_from_the_end_of_an_announced_pause() {
    let (now, pause) = (TaskInstant::now(), Duration::from_secs(20));
    let open = Open { requests: [(0, Duration::ZERO)].into(), since: Some(now), throttled_until: Some(now + pause) };
    assert!(!open.is_overdue(now + pause + SILENCE_MAX));
    assert!(open.is_overdue(now + pause + SILENCE_MAX + CHECK_EVERY));
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_a_new_login_and_that_for_the_open_requests() {
    let ((mut own, mut other), (requests, mut incoming)) = (duplex(1_000), channel(OPEN_MAX));
    let (news, mut told) = channel(OPEN_MAX);
    let (sender, open, began) =
        (EventSender { side: Side::Target, number: 1, news }, Mutex::default(), TaskInstant::now());
    let second = Duration::from_secs(1);
    let others = async {
        for correlation in [1, 2] {
            requests.try_send(Request { correlation, frame: Frame::default(), wait: Duration::ZERO }).unwrap();
            sleep(2 * second).await;
        }
        other.write_all(&[4, 1].map(i32::to_be_bytes).concat()).await.unwrap();
    };
    let (next, ()) =
        tokio::join!(exchange(&mut own, Some(began + second), None, &mut incoming, &open, &sender), others);
    assert_eq!(next.unwrap().map(|request| request.correlation), Some(2));
    assert!(matches!(told.try_recv(), Ok((.., ConnectionEvent::Answered { correlation: 1, .. }))));
}
