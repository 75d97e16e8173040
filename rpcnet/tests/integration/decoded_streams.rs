//! Under a budget, streams wait for the memory of their decoded values, as unary calls do.

use std::time::Duration;

use futures::{
    TryStreamExt,
    future::{join_all, try_join_all},
};
use rpcnet::{AnyChannel, ErrorKind, Executed, Service, prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::common::{self, development, network};

const BUDGET_BYTES: usize = 4 << 20;
const CALLS: usize = 12;
const LISTS: usize = 40_000;
const WORK: Duration = Duration::from_millis(300);
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Takes 40 kB in a message, and about 1 MB in memory. As an item, it brings a list of field names along.
#[derive(Serialize, Deserialize)]
struct Sheet {
    lists: Vec<Vec<u8>>,
}

fn sheet() -> Sheet {
    Sheet { lists: vec![Vec::new(); LISTS] }
}

/// A struct whose list of names follows that of [`Sheet`].
#[derive(Serialize, Deserialize)]
enum Part {
    Sheet(Sheet),
    Footer(Footer),
}

#[derive(Serialize, Deserialize)]
struct Footer {
    pages: usize,
}

#[rpcnet::service]
trait Sheets {
    async fn download(&self, sheet: Sheet) -> impl Stream<Item = usize>;
    async fn upload(&self, sheet: Sheet, parts: Streaming<Part>) -> Result<usize, String>;
    async fn chat(&self, sheet: Sheet, parts: Streaming<Part>) -> impl Stream<Item = usize>;
    async fn watch(&self, sheet: Sheet) -> impl Stream<Item = usize>;
}

struct Slow;

async fn count(part: Part) -> usize {
    sleep(WORK).await;
    match part {
        Part::Sheet(sheet) => sheet.lists.len(),
        Part::Footer(footer) => footer.pages,
    }
}

impl Sheets for Slow {
    async fn download(&self, sheet: Sheet) -> impl Stream<Item = usize> {
        stream::once(count(Part::Sheet(sheet)))
    }

    async fn upload(&self, sheet: Sheet, mut parts: Streaming<Part>) -> Result<usize, String> {
        let mut sum = count(Part::Sheet(sheet)).await;
        while let Some(part) = parts.try_next().await.map_err(|error| error.to_string())? {
            sum += count(part).await;
        }
        Ok(sum)
    }

    async fn chat(&self, sheet: Sheet, _: Streaming<Part>) -> impl Stream<Item = usize> {
        self.download(sheet).await
    }

    async fn watch(&self, _: Sheet) -> impl Stream<Item = usize> {
        stream::pending()
    }
}

async fn serve(service: impl Service) -> Server {
    let config = development().with_max_message_size(256 << 10).with_memory_budget(BUDGET_BYTES);
    let config = config.build().expect("valid");
    Server::builder(config).service(service).start().await.expect("a free port")
}

/// Runs `test` over a connection, on a server's channel, and through a director.
fn on_each_way(test: impl AsyncFn(SheetsClient<AnyChannel>) + 'static) {
    network::run(async move {
        let server = serve(SheetsServer::new(Slow)).await;
        let director = serve(SheetsServer::forward(common::raw_client(&server).await)).await;
        let [direct, forwarded] = [common::raw_client(&server).await, common::raw_client(&director).await];
        for channel in [AnyChannel::new(direct), AnyChannel::new(server.channel()), AnyChannel::new(forwarded)] {
            test(SheetsClient::new(channel)).await;
        }
    });
}

#[test]
fn decoded_arguments_of_all_kinds_of_stream_wait() {
    on_each_way(async |client| {
        let download = async |_| client.download(sheet()).await?.try_collect::<Vec<_>>().await;
        assert_eq!(try_join_all((0..CALLS).map(download)).await.expect("downloads wait"), [[LISTS]; CALLS]);
        let chat = async |_| client.chat(sheet(), stream::empty()).await?.try_collect::<Vec<_>>().await;
        assert_eq!(try_join_all((0..CALLS).map(chat)).await.expect("chats wait"), [[LISTS]; CALLS]);
        let uploads = (0..CALLS).map(|_| client.upload(sheet(), stream::empty()));
        assert_eq!(try_join_all(uploads).await.expect("uploads wait"), [LISTS; CALLS]);
    });
}

#[test]
fn decoded_items_wait_and_keep_their_field_names() {
    on_each_way(async |client| {
        let parts = || stream::iter([Part::Sheet(sheet()), Part::Footer(Footer { pages: 1 }), Part::Sheet(sheet())]);
        let uploads = (0..CALLS).map(|_| client.upload(Sheet { lists: Vec::new() }, parts()));
        assert_eq!(try_join_all(uploads).await.expect("items wait"), [2 * LISTS + 1; CALLS]);
    });
}

#[test]
fn uploads_whose_arguments_fill_the_budget_do_not_wait_for_each_other() {
    network::run(async {
        let server = serve(SheetsServer::new(Slow)).await;
        let client = SheetsClient::new(common::raw_client(&server).await);
        let start = Instant::now();
        let results = join_all((0..CALLS).map(|_| client.upload(sheet(), stream::iter([Part::Sheet(sheet())])))).await;
        assert!(results.iter().any(Result::is_ok) && start.elapsed() < STALL_TIMEOUT / 6, "{:?}", start.elapsed());
    });
}

#[test]
fn stream_is_refused_when_no_decoded_value_is_released_for_the_stall_timeout() {
    network::run(async {
        let server = serve(SheetsServer::new(Slow)).await;
        let client = SheetsClient::new(common::raw_client(&server).await).with_timeout(2 * STALL_TIMEOUT);
        let start = Instant::now();
        let error = try_join_all((0..CALLS).map(|_| client.watch(sheet()))).await.map(drop).expect_err("too many");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::No), "{error}");
        assert!(start.elapsed() >= STALL_TIMEOUT, "{:?}", start.elapsed());
    });
}
