// Asks a server with another version of a service which methods would lose data, as docs/WIRE.md describes.

import { struct } from "../codec/index.js";
import { bool, list, opaque, string } from "../codec/values.js";
import { RpcError } from "../errors.js";
import { decode, encode, Method, type Schema } from "../method.js";
import { Attempt, Call, Calls, type Waiters } from "./call.js";
import type { Caller } from "./caller.js";

type Incompatible = { name: string; differences: string; refused: boolean };

const enum State {
  new,
  first,
  failed,
  repeated,
  done,
}

const enum Max {
  /** The time limit for a comparison. It is so long that waiting calls reach their own deadlines first. */
  time = 3_600_000,
  reasonLength = 500,
}
const INCOMPATIBLE = struct<Incompatible>([
  { name: "name", codec: string },
  { name: "differences", codec: string },
  { name: "refused", codec: bool },
]);
const COMPARE = new Method({
  name: "rpcnet.Schema.compare",
  id: 0x458bd2f9d710f315n,
  args: opaque,
  response: struct<{ methods: Incompatible[] }>([{ name: "methods", codec: list(INCOMPATIBLE) }]),
  error: opaque,
});

/** The comparison of one schema on one connection. If it fails, calls proceed. */
export class Comparison {
  #state: State = State.new;
  #calls = 0;
  readonly #refused = new Map<string, string>();
  readonly #waiters: Waiters = new Set();
  readonly #caller: Caller;
  readonly #schema: Schema;

  constructor(caller: Caller, schema: Schema) {
    this.#caller = caller;
    this.#schema = schema;
  }

  /** Throws if the call would lose data. */
  async check(attempt: Attempt): Promise<void> {
    const { call } = attempt;
    this.#calls++;
    // After a failure, the second, fourth, eighth call and so on try again, and do not wait.
    const isDue = this.#state === State.failed && (this.#calls & (this.#calls - 1)) === 0;
    if (isDue || this.#state === State.new) void this.#compare();
    if (this.#state === State.first) await attempt.wait(this.#waiters);
    const reason = this.#refused.get(call.method.definition.name);
    if (reason === undefined) return;
    throw new RpcError("unknownMethod", "no", `the server has an incompatible version: ${reason}`);
  }

  async #compare(): Promise<void> {
    this.#state = this.#state === State.new ? State.first : State.repeated;
    // The comparison is sent without the client's metadata, and has a timer of its own.
    const calls = new Calls({ timeout: Max.time });
    const call = new Call(calls, COMPARE as Method, {});
    try {
      const { description } = this.#schema;
      const response = await this.#caller.unary(new Attempt(call, this.#caller), encode(opaque, description, "no"));
      for (const method of decode(COMPARE.definition.response, call.check(response)).methods) {
        const reason = method.differences.slice(0, Max.reasonLength);
        if (method.refused) this.#refused.set(`${description.name}.${method.name}`, reason);
      }
      this.#state = State.done;
    } catch {
      this.#state = State.failed;
    } finally {
      call.end();
      calls.alarm.stop();
      this.#waiters.forEach((wake) => wake());
    }
  }
}
