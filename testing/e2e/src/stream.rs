//! Random queries, on workers that really run.
//!
//! Each worker connects to the scheduler, says its name, and stays connected for as long as it lives (`tools/polars/worker.py`). A query whose
//! worker goes away has failed, and so has one that waits for five minutes.

use crate::random::seeded;
use ostler_polars_scheduler::{Call, Response, Scheduler, Settings};
use ostler_testkit::polars::Client;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// Between two looks of the scheduler at its queries.
const STEP: Duration = Duration::from_millis(50);
/// Two to six queries arrive in each such period, in milliseconds at the usual speed.
const PERIOD: u64 = 300_000;
/// Most workers that one query asks for.
const QUERY_WORKERS_MAX: u64 = 15;

/// What the scheduler hears.
enum News {
    Registered(String),
    Gone(String),
    Answered(Response),
}

/// A stream of queries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stream {
    /// For so long, queries arrive.
    pub(crate) lasts: Duration,
    /// How much faster than usual everything is that the scheduler does.
    pub(crate) speed: u64,
}

/// What became of them.
#[derive(Debug)]
#[expect(dead_code, reason = "some figures are only printed")]
pub(crate) struct Outcome {
    /// Queries that ended well.
    pub(crate) finished: u64,
    /// Queries that failed, and why.
    pub(crate) failed: Vec<String>,
    /// The longest time that a query waited for its workers.
    pub(crate) longest_wait: Duration,
    /// Workers that have registered.
    pub(crate) workers: usize,
    /// Requests for another number of workers.
    pub(crate) requests: u64,
}

impl Stream {
    /// Sends the queries to the workers that connect to `workers`, and asks the service of Ostler for those.
    /// Ends when all queries have.
    ///
    /// # Panics
    /// If the settings of the scheduler are refused.
    pub(crate) async fn run(self, service: SocketAddr, workers: TcpListener) -> Outcome {
        let (client, begun) = (Client::Rest(service), Instant::now());
        let settings = Settings { scale_down_delay: 60_000 / self.speed, ..Settings::default() };
        let mut scheduler = Scheduler::start(settings).expect("the settings are good");
        let (sender, mut news) = mpsc::unbounded_channel();
        tokio::spawn(accept(workers, sender.clone()));
        let mut queries = self.queries().into_iter().peekable();
        let (mut registered, mut is_asking) = (0, false);
        loop {
            let now = begun.elapsed().as_millis() as u64;
            while let Some((_, wants, runs_for)) = queries.next_if(|(at, ..)| *at <= now) {
                scheduler.submit(now, Some(wants), runs_for);
            }
            while let Ok(one) = news.try_recv() {
                match one {
                    News::Registered(name) => {
                        registered += 1;
                        scheduler.register(&name);
                    }
                    News::Gone(name) => scheduler.remove_worker(now, &name),
                    News::Answered(answer) => {
                        is_asking = false;
                        scheduler.handle_response(now, answer);
                    }
                }
            }
            scheduler.run_queries(now);
            if queries.peek().is_none() && scheduler.demand() == 0 {
                break;
            }
            if let Some(call) = scheduler.next_call(now).filter(|_| !is_asking) {
                is_asking = true;
                tokio::spawn(ask(client.clone(), call, sender.clone()));
            }
            tokio::time::sleep(STEP).await;
        }
        let failed =
            scheduler.failed.iter().map(|(at, id, why)| format!("query {id} after {at} ms: {why:?}"));
        Outcome {
            finished: scheduler.finished,
            failed: failed.collect(),
            longest_wait: Duration::from_millis(scheduler.waits.iter().copied().max().unwrap_or_default()),
            workers: registered,
            requests: scheduler.accepted,
        }
    }

    /// When each arrives, how many workers it needs, and for how long, in milliseconds.
    fn queries(self) -> Vec<(u64, u32, u64)> {
        let end = self.lasts.as_millis() as u64 * self.speed;
        let mut random = seeded();
        let mut queries = Vec::new();

        for begins in (0..end).step_by(PERIOD as usize) {
            for _ in 0..2 + random.below(5) {
                let at = begins + random.below(PERIOD);
                let workers = 1 + random.below(QUERY_WORKERS_MAX) as u32;
                let lasts = 10_000 + random.below(110_000);
                if at < end {
                    queries.push((at / self.speed, workers, lasts / self.speed));
                }
            }
        }

        queries.sort_unstable();
        queries
    }
}

async fn ask(client: Client, call: Call, news: mpsc::UnboundedSender<News>) {
    let _ = news.send(News::Answered(client.call(&call).await)); // nobody listens at the end
}

async fn accept(workers: TcpListener, news: mpsc::UnboundedSender<News>) {
    while let Ok((worker, _)) = workers.accept().await {
        tokio::spawn(follow(worker, news.clone()));
    }
}

/// `NAME PORT`, and then nothing until the worker ends.
async fn follow(worker: TcpStream, news: mpsc::UnboundedSender<News>) {
    let (mut worker, mut line) = (BufReader::new(worker), String::new());
    let read = worker.read_line(&mut line).await;
    let Some(name) = line.split(' ').next().filter(|name| read.is_ok() && !name.is_empty()) else { return };
    let _ = news.send(News::Registered(name.to_owned())); // nobody listens at the end
    let _ = worker.read_to_end(&mut Vec::new()).await;
    let _ = news.send(News::Gone(name.to_owned()));
}
