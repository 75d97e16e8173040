// Calls the gateway with the unchanged output of @hey-api/openapi-ts.

import assert from "node:assert/strict";
import { test } from "node:test";

import { client } from "./generated/client.gen";
import * as sdk from "./generated/sdk.gen";

client.setConfig({ baseUrl: process.env.GATEWAY });

type Method = (options: { body: object }) => Promise<{ data?: unknown; response: Response }>;

async function call(name: string, body: object = {}): Promise<[number, unknown]> {
  const { data, response } = await (sdk as unknown as Record<string, Method>)[`patterns${name}`]({ body });
  return [response.status, data];
}

/** Replaces the numbers that JavaScript has rounded, and -0, which `JSON.stringify` writes as 0. */
function exact(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value), (_, part) =>
    typeof part === "number" && Math.abs(part) >= 2 ** 53 ? 1 : part,
  );
}

const names = Object.keys(sdk).flatMap((name) => /^patternsSamples(.*)/.exec(name)?.[1] ?? []);

test("every method belongs to a pattern, except import", async () => {
  assert.ok(names.length >= 20);
  assert.equal(Object.keys(sdk).filter((name) => name.startsWith("patterns")).length, 3 * names.length + 1);
  assert.deepEqual((await sdk.patternsImport({ body: { class: 1, from: 2 } })).data, [1, 2, null]);
});

for (const name of names.filter((name) => !["NestedOptions", "OneWay"].includes(name))) {
  test(`${name} arrives unchanged in both directions`, async () => {
    const [status, samples] = await call(`Samples${name}`);
    assert.equal(status, 200);
    const values = exact(samples) as unknown[];
    for (const value of values) {
      assert.deepEqual(await call(name, { value }), [200, value]);
    }
    // `Untagged` has the sample 2.0, which JavaScript cannot tell from 2.
    const isExact = name !== "Untagged" && JSON.stringify(values) === JSON.stringify(samples);
    assert.equal((await call(`Check${name}`, { values }))[0], isExact ? 200 : 422);
  });
}

test("values that JSON cannot represent are errors", async () => {
  const value = { number: 1, unit: null };
  assert.deepEqual((await sdk.patternsNestedOptions({ body: { value } })).data, value);
  assert.equal((await sdk.patternsCheckNestedOptions({ body: { values: [value] } })).error?.kind, "APPLICATION");
  assert.equal((await sdk.patternsSamplesNestedOptions()).error?.kind, "INTERNAL");
});

test("types can differ between requests and responses", async () => {
  assert.equal((await sdk.patternsOneWay({ body: { value: { user_name: "Ada" } } })).data?.userName, "Ada");
  assert.deepEqual((await sdk.patternsSamplesOneWay()).data, [{ userName: "Ada" }]);
  await sdk.patternsCheckOneWay({ body: { values: [{ user_name: "Ada" }] }, throwOnError: true });
});

test("a collected stream that has failed is an error", async () => {
  assert.deepEqual((await sdk.behaviourItemsAll({ body: { count: 2, fails: false } })).data, [0, 1]);
  const failed = await sdk.behaviourItemsAll({ body: { count: 2, fails: true } });
  assert.deepEqual([failed.data, failed.error?.class], [undefined, "NOT_FOUND"]);
});

async function events(options: Parameters<typeof sdk.behaviourItemsEvents>[0]): Promise<unknown[]> {
  const seen = [];
  for await (const event of (await sdk.behaviourItemsEvents(options)).stream) {
    seen.push(event.type === "item" ? event.item : event.type === "error" ? event.error.kind : event.type);
  }
  return seen;
}

test("the last event says whether the stream is complete", async () => {
  assert.deepEqual(await events({ body: { count: 2, fails: false } }), [0, 1, "end"]);
  assert.deepEqual(await events({ body: { count: 2, fails: true } }), [0, 1, "APPLICATION"]);
  assert.deepEqual(await events({ body: { count: -1, fails: false } }), ["SERIALIZATION"]);
});

/** Returns options with which the first connection fails after this many events, including those without data. */
function interrupted(count = 1): { fetch: typeof fetch; sseDefaultRetryDelay: number } {
  let attempts = 0;
  const fetchEvents: typeof fetch = async (request) => {
    const response = await fetch(request);
    if (attempts++ > 0) return response;
    const parts = [new TextEncoder().encode((await response.text()).split("\n\n", count).join("\n\n") + "\n\n")];
    const pull = async (body: ReadableStreamDefaultController) => {
      if (parts.length > 0) return body.enqueue(parts.pop());
      await delivered;
      body.error(new Error("connection lost"));
    };
    return new Response(new ReadableStream({ pull }));
  };
  let onSseEvent = () => {};
  const delivered = new Promise<void>((resolve) => (onSseEvent = resolve));
  return { fetch: fetchEvents, sseDefaultRetryDelay: 0, ...{ onSseEvent } };
}

test("an interrupted stream fails instead of starting again", async () => {
  const body = { count: 2, fails: false };
  assert.deepEqual(await events({ body, ...interrupted(1) }), ["TRUNCATED"]);
  assert.deepEqual(await events({ body, ...interrupted(2) }), [0, "TRUNCATED"]);
});

test("an interrupted stream continues if it is resumable", async () => {
  const seen = [];
  const body = { from: 0, to: 3, batch: 10 };
  for await (const event of (await sdk.behaviourNumbersEvents({ body, ...interrupted() })).stream) {
    seen.push(event.type === "item" ? event.item : event.type);
  }
  assert.deepEqual(seen, [0, 1, 2, "end"]);
});
