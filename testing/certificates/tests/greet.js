// Makes one call. Usage: greet.js HOST:PORT CA [CERT KEY]
import { readFileSync } from "node:fs";
import { argv, stdout } from "node:process";

import { connect } from "rpcnet";

import { GreetingClient } from "./api.js";

const [address, ...files] = argv.slice(2);
const [ca, cert, key] = files.map((file) => readFileSync(file, "utf8"));
const client = await connect(`wss://${address}`, { ca, cert, key, proxy: false });
const response = await new GreetingClient(client).greet({ request: { name: "Node" } });
stdout.write(`${response.message}\n`);
await client.close();
