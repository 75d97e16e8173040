// Makes one call with grpc-js: `node start-grpc.js ADDRESS CA`.

import { readFileSync } from "node:fs";

import { credentials } from "@grpc/grpc-js";

import { GrpcClient } from "./grpc.js";

const [address, ca] = process.argv.slice(2);
await new GrpcClient("Echo", address, credentials.createSsl(readFileSync(ca))).unary("Text")("a");
process.exit();
