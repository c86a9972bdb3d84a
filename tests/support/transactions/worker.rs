//! A worker that consumes, transforms and produces. It aborts, stalls until its transaction times out, and restarts
//! while its old instance goes on as a zombie. Some of its requests arrive late, on a connection that it has given up.

use std::ops::Range;
use std::time::Duration;

use super::client::{Client, Network, RETRY_PAUSE};
use super::ledger::{Output, value_of};
use super::requests::{self, Producer, Request, input_of, record};
use crate::kafka::{LONG_TIMEOUT_MS, Outcome, code};
use crate::random::Random;

/// Stands for an error code if the worker restarts for no reason.
const CRASH: i16 = i16::MIN + 1;

/// The errors after which a producer has to start again. Timeouts, and InitProducerIds that seemed lost, cause them.
const FENCED: [i16; 3] =
    [code::PRODUCER_FENCED, code::INVALID_PRODUCER_EPOCH, code::UNKNOWN_PRODUCER_ID];

/// The timeout of a few instances, and how long they stall amid each transaction.
const SHORT_TIMEOUT_MS: i32 = 100;
const MAX_STALL_MS: u64 = 400;

/// The most delayed requests of a worker at a time.
const MAX_DELAYED: usize = 3;

pub(super) struct Worker<'a, N: Network> {
    client: Client<'a, N>,
    random: Random,
    producer: Producer,
    stalls: bool,
    /// An earlier instance, with its own connection.
    zombie: Option<(Client<'a, N>, Producer)>,
    /// Requests that were retried on a newer connection, and have yet to arrive on their own.
    delayed: Vec<(N::Connection, Vec<u8>)>,
}

impl<'a, N: Network> Worker<'a, N> {
    pub(super) fn new(number: usize, client: Client<'a, N>, random: Random) -> Worker<'a, N> {
        let producer = Producer::of(number);
        Worker { client, random, producer, stalls: false, zombie: None, delayed: Vec::new() }
    }

    pub(super) async fn run(mut self) {
        let worker = self.producer.worker;
        let mut ended = self.create_topics().await;
        while ended.is_ok() {
            ended = match self.live().await {
                Err(CRASH) => Ok(()),
                Err(code) if FENCED.contains(&code) => {
                    self.client.workload.ledger().counts.n_fenced += 1;
                    Ok(())
                }
                ended => ended,
            };
            let old = std::mem::replace(&mut self.producer, Producer::of(worker));
            self.zombie = Some((self.client.split_off(), old));
        }
        if let Err(code) = ended {
            self.client.report_error(&format!("worker {worker}"), code);
        }
    }

    async fn create_topics(&mut self) -> Outcome<()> {
        let [results, totals] = Output::BOTH.map(Output::topic);
        for topic in [results, totals, &input_of(self.producer.worker)] {
            let request = requests::create_topic(topic, self.client.workload.plan);
            self.client.call(&request).await?;
        }
        Ok(())
    }

    /// Runs one instance of the producer, until an error ends it.
    async fn live(&mut self) -> Outcome<()> {
        self.stalls = self.random.happens(10);
        let timeout_ms = if self.stalls { SHORT_TIMEOUT_MS } else { LONG_TIMEOUT_MS };
        self.producer.epoch = self.send(&self.producer.init(timeout_ms)).await?;
        loop {
            let worker = self.producer.worker;
            let offset = self.client.call(&requests::fetch_offset(worker, true)).await?;
            self.client.workload.ledger().see_offset(worker, offset, true);
            self.client.pause(&mut self.random).await;
            let inputs = self.consume(offset).await?;
            self.transact(inputs).await?;
        }
    }

    /// Returns the offsets of some input records. If there are none, it appends some.
    async fn consume(&mut self, from: u64) -> Outcome<Range<u64>> {
        let topic = input_of(self.producer.worker);
        loop {
            match self.client.call(&requests::fetch(&topic, from, true)).await {
                Ok(fetched) if fetched.next > from => {
                    return Ok(from..fetched.next.min(from + self.random.within(1..=3)));
                }
                // A fetch of evicted records is empty until they are downloaded.
                Ok(fetched) if fetched.stable > from => {
                    N::sleep(RETRY_PAUSE).await;
                    continue;
                }
                fetched => drop(fetched?),
            }
            self.client.call(&requests::append(&topic, &vec![record("", "input"); 10])).await?;
        }
    }

    async fn transact(&mut self, inputs: Range<u64>) -> Outcome<()> {
        let workload = self.client.workload;
        let number = workload.ledger().begin(self.producer.worker, inputs.clone());
        self.producer.transaction = number;
        self.producer.next_offset = inputs.end;
        // Some keys are rarely updated, so that a value which compaction has lost stays missing for a while.
        let key =
            format!("{}.{}", self.producer.worker, self.random.number().trailing_zeros().min(6));
        self.write(Output::Results, "", inputs.end - inputs.start).await?;
        self.write(Output::Totals, &key, 1).await?;
        if self.random.happens(20) {
            self.write(Output::Results, "", 1).await?;
        }
        self.move_offset().await?;
        if !workload.plan.keeps_plain_appends {
            self.check_inputs(inputs.end).await?;
        }
        if self.stalls {
            N::sleep(Duration::from_millis(self.random.within(0..=MAX_STALL_MS))).await;
        }
        let is_commit = !self.random.happens(workload.plan.abort_percent);
        self.end(is_commit).await
    }

    async fn write(&mut self, output: Output, key: &str, n_records: u64) -> Outcome<()> {
        let number = self.producer.transaction;
        self.step(&self.producer.add(output)).await?;
        let records = vec![record(key, &value_of(number)); n_records as usize];
        let request = self.producer.produce(output, &records, self.client.workload.plan);
        let first = match self.send(&request).await {
            // A timeout may abort the transaction between the check of the epoch and the append.
            Err(code::INVALID_TXN_STATE) => return Err(self.why_not_open().await),
            first => first?,
        };
        for offset in first..first + n_records {
            self.client.workload.ledger().acknowledge(output, offset, number, key);
        }
        Ok(())
    }

    /// Nothing may end a producer's transaction without fencing it.
    async fn why_not_open(&mut self) -> i16 {
        self.client
            .call(&self.producer.add_offsets())
            .await
            .err()
            .unwrap_or(code::INVALID_TXN_STATE)
    }

    /// Also checks that the offset stays invisible, and that a consumer who asks for a stable one has to wait.
    async fn move_offset(&mut self) -> Outcome<()> {
        self.step(&self.producer.add_offsets()).await?;
        self.step(&self.producer.commit_offset()).await?;
        if self.random.happens(20) {
            let (worker, is_stable) = (self.producer.worker, self.random.happens(50));
            match self.client.call(&requests::fetch_offset(worker, is_stable)).await {
                Err(code::UNSTABLE_OFFSET_COMMIT) if is_stable => {}
                offset => self.client.workload.ledger().see_offset(worker, offset?, is_stable),
            }
        }
        Ok(())
    }

    /// Restarts the worker if a power cut has taken the input records that it has read, since the server would set
    /// their committed offset back. Once the offset is stored, those records are durable.
    async fn check_inputs(&mut self, end: u64) -> Outcome<()> {
        match self.client.call(&requests::fetch(&input_of(self.producer.worker), end, true)).await {
            Err(code::OFFSET_OUT_OF_RANGE) => Err(CRASH),
            fetched => fetched.map(drop),
        }
    }

    async fn end(&mut self, is_commit: bool) -> Outcome<()> {
        let (workload, number) = (self.client.workload, self.producer.transaction);
        let request = self.producer.end(is_commit);
        if is_commit {
            workload.ledger().ask_for_commit(number);
        }
        // The worker crashes without the response. The request arrives before its successor starts, or afterwards.
        if self.random.happens(5) {
            match self.random.happens(50) {
                true => drop(self.client.try_call(&request).await),
                false => self.delay(&request),
            }
            return Err(CRASH);
        }
        self.send(&request).await?;
        workload.ledger().decide(number, is_commit, || "EndTxn has succeeded".to_owned());
        Ok(())
    }

    /// Sends a request, after which the worker may crash.
    async fn step(&mut self, request: &Request<()>) -> Outcome<()> {
        self.send(request).await?;
        if self.random.happens(2) { Err(CRASH) } else { Ok(()) }
    }

    /// Sends a request whose first attempt may be delayed. Afterwards, earlier requests and the zombie get a turn.
    async fn send<T>(&mut self, request: &Request<T>) -> Outcome<T> {
        if self.random.happens(4) {
            self.delay(request);
        }
        let response = self.client.call(request).await?;
        if !self.delayed.is_empty() && self.random.happens(15) {
            let (mut connection, frame) = self.delayed.remove(0);
            // The response doesn't matter, since nobody waits for it. The checker notices any effect.
            let _ = N::exchange(&mut connection, &frame).await;
            self.client.workload.ledger().counts.n_delayed += 1;
        }
        if self.random.happens(15) {
            self.run_zombie().await;
        }
        Ok(response)
    }

    /// Gives up the connection, on which the request will arrive later.
    fn delay<T>(&mut self, request: &Request<T>) {
        if self.delayed.len() < MAX_DELAYED {
            self.delayed
                .extend(self.client.connection.take().map(|it| (it, request.frame.clone())));
        }
    }

    /// Sends one request of the zombie. Its successor has started, so it must be rejected.
    async fn run_zombie(&mut self) {
        let Some((mut client, mut producer)) = self.zombie.take() else { return };
        let output = Output::BOTH[self.random.within(0..=1) as usize];
        let records = [record("zombie", &value_of(producer.transaction))];
        let choice = self.random.within(0..=4);
        let outcome = match choice {
            0 => {
                let request = producer.produce(output, &records, client.workload.plan);
                client.try_call(&request).await.map(|it| it.map(drop))
            }
            1 => client.try_call(&producer.add(output)).await,
            2 => client.try_call(&producer.commit_offset()).await,
            _ => client.try_call(&producer.end(choice == 3)).await,
        };
        let mut ledger = client.workload.ledger();
        ledger.counts.n_of_zombies += u64::from(outcome.is_some());
        if outcome == Some(Ok(())) {
            ledger.report(format!("ZOMBIE: request {choice} of {producer:?} has succeeded"));
        }
        drop(ledger);
        self.zombie = self.random.happens(70).then_some((client, producer));
    }
}
