// Prints the echo calls per second of one Node client: `node rate.js rpcnet|grpc ADDRESS CA SECONDS`.

import { readFileSync } from "node:fs";

import { credentials } from "@grpc/grpc-js";
import { connect } from "rpcnet";

import { ExtraClient } from "./extra-api.js";
import { GrpcClient } from "./grpc.js";

const data = Buffer.from(Array.from({ length: 64 }, (_, index) => index));
const IN_FLIGHT = 64;
const [system, address, ca, seconds] = process.argv.slice(2);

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
  const client = new ExtraClient(await connect(`wss://${address}`, { ca: readFileSync(ca, "utf8") }));
  return () => client.blob({ value: data });
}

function withGrpc(): () => Promise<Uint8Array> {
  const blob = new GrpcClient("Extra", address, credentials.createInsecure()).unary<Uint8Array>("Blob");
  return () => blob(data);
}

const echo = system === "rpcnet" ? await withRpcnet() : withGrpc();
await measure(echo, Number(seconds) * 1000); // Lets the compiler warm up.
console.log(await measure(echo, Number(seconds) * 1000));
process.exit();
