// Makes one call for test_poison.py: `node poison-caller.js URL METHOD NUMBER`.

import { connect } from "rpcnet";
import { Model } from "./model.js";

const [url, method, text] = process.argv.slice(2);
const number = BigInt(text);
const client = await connect(url);
if (method === "count") {
  for await (const item of client.stream(Model.count, { start: 0n, end: number })) console.log(item);
} else {
  await client.call(method === "square" ? Model.square : Model.squareOnce, { number });
}
await client.close();
