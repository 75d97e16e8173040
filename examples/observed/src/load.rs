//! Simulated customers, who compare prices and place orders.

use std::time::Duration;

use rpcnet::{Client, prelude::*};
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval},
};

use crate::service::{Order, OrdersClient};

/// Makes calls at a rate that rises and falls, and then waits for the last customers.
pub(crate) async fn run(connection: &Client, duration: Duration) {
    let started = Instant::now();
    let orders = OrdersClient::new(connection.clone());
    let mut ticks = interval(Duration::from_millis(20));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut customers = JoinSet::new();
    while started.elapsed() < duration {
        ticks.tick().await;
        while customers.try_join_next().is_some() {}
        let wave = 1.0 + 0.5 * (started.elapsed().as_secs_f64() / 15.0).sin() + 0.3 * rand::random::<f64>();
        for _ in 0..(6.0 * wave) as u32 {
            let orders = orders.clone();
            customers.spawn(async move {
                // Most customers only compare prices. Errors are ignored here, because the metrics count them.
                for item in ["teapot", "kettle", "cup"] {
                    let _ = orders.price(item.into()).await;
                }
                let order = Order { item: "teapot".into(), count: 1, is_logged: false };
                if orders.place(order).await.is_ok() && rand::random::<f64>() < 0.05 {
                    let progress = orders.follow(1).await;
                    if let Ok(mut progress) = progress {
                        while progress.next().await.is_some() {}
                    }
                }
            });
        }
    }
    customers.join_all().await;
}
