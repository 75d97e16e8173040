// Prints the echo calls per second of one Node client: `node calls.js rpcnet|grpc ADDRESS SECONDS`.

import { Client, credentials, type ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { connect } from "rpcnet";

import { EchoClient } from "./echo.js";

const data = Buffer.from(Array.from({ length: 64 }, (_, index) => index));
const IN_FLIGHT = 64;
const [system, address, seconds] = process.argv.slice(2);

async function measure(echo: () => Promise<Uint8Array>, milliseconds: number): Promise<number> {
  const start = performance.now();
  let calls = 0;
  const callRepeatedly = async (): Promise<void> => {
    for (; performance.now() < start + milliseconds; calls++) {
      if (!data.equals(await echo())) throw new Error("the server returned other data");
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, callRepeatedly));
  return (calls * 1000) / (performance.now() - start);
}

async function withRpcnet(): Promise<() => Promise<Uint8Array>> {
  // The server is on loopback, and has a self-signed certificate.
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
  const client = new EchoClient(await connect(`wss://${address}`));
  return () => client.echo({ data });
}

function withGrpc(): () => Promise<Uint8Array> {
  const { path, requestSerialize, responseDeserialize } = (loadSync("echo.proto")["example.Echo"] as ServiceDefinition)
    .Echo;
  const client = new Client(address, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  return () =>
    new Promise((resolve, reject) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { data }, (error, response) =>
        error ? reject(error) : resolve(response.data),
      );
    });
}

const echo = system === "rpcnet" ? await withRpcnet() : withGrpc();
await measure(echo, Number(seconds) * 1000); // Lets the compiler warm up.
console.log(await measure(echo, Number(seconds) * 1000));
process.exit();
