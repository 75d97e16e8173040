//! Shows that neither side mistakes an interrupted stream for a complete one.

use std::{error::Error, io::Write, time::Duration};

use rpcnet::{fallible_requests, prelude::*, stream};

use crate::{
    client::temperature,
    service::{MetricReading, TelemetryClient, TelemetryError},
};

/// Interrupts streams in several ways, and prints the results. Stops the server at the end.
pub async fn provoke(client: &TelemetryClient, server: &Server, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    writeln!(out, "\n--- A sensor fails in the middle of its upload ---")?;
    let reading = MetricReading { sensor: "pressure".to_owned(), value: 1013.0 };
    let readings = stream::iter([Ok(reading), Err("the sensor does not respond")]);
    match client.upload_batch(fallible_requests(readings)).await {
        Err(CallError::Rpc(error)) if error.kind() == ErrorKind::Cancelled => writeln!(out, "client: {error}")?,
        other => return Err(format!("expected an error for an incomplete upload, got {other:?}").into()),
    }
    match client.latest("pressure".to_owned()).await {
        Err(CallError::Application(error)) => writeln!(out, "server has discarded the readings: {error:?}")?,
        other => return Err(format!("the server has kept an incomplete upload: {other:?}").into()),
    }

    writeln!(out, "\n--- A handler's stream ends with an error ---")?;
    client.upload_batch(stream::iter([temperature(f64::NAN)])).await?;
    let updates = client.subscribe_metrics("temp".to_owned(), Duration::from_millis(10)).await?;
    match updates.collect::<Vec<_>>().await.as_slice() {
        [good @ .., Err(CallError::Application(TelemetryError::BrokenSensor(sensor)))] => {
            writeln!(out, "{} updates, then an error: `{sensor}` is broken", good.len())?;
        }
        other => return Err(format!("expected an error for a broken sensor, got {other:?}").into()),
    }

    writeln!(out, "\n--- The server stops while it streams ---")?;
    let mut updates = client.subscribe_metrics("temp".to_owned(), Duration::from_millis(50)).await?;
    let first = updates.next().await.ok_or("no update came")??;
    writeln!(out, "rolling avg: {:.2}", first.rolling_avg)?;
    server.shutdown_now().await;
    while let Some(update) = updates.next().await {
        match update {
            Ok(update) => writeln!(out, "rolling avg: {:.2}", update.rolling_avg)?,
            Err(error) => {
                writeln!(out, "the stream ended with an error: {error}")?;
                return Ok(());
            }
        }
    }
    Err("an interrupted stream looked complete".into())
}
