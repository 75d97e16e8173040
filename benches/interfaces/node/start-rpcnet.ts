// Makes one call with rpcnet: `node start-rpcnet.js ADDRESS CA`.

import { readFileSync } from "node:fs";

import { createClient } from "rpcnet";

import { EchoClient } from "./echo-api.js";

const [address, ca] = process.argv.slice(2);
await new EchoClient(createClient(`wss://${address}`, { ca: readFileSync(ca, "utf8") })).text({ value: "a" });
process.exit();
