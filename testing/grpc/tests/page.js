// Calls the shop with connect-web, and returns the responses and errors as JSON.

import { toJson } from "@bufbuild/protobuf";
import { Code, createClient } from "@connectrpc/connect";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";

import { QuoteResponseSchema, ShopErrorSchema, ShopService } from "./shop/v1/shop_pb.js";

// These headers must pass the preflight request.
const OPTIONS = { timeoutMs: 100_000, headers: { authorization: "Bearer test" } };

function describe(error) {
  const details = error.findDetails(ShopErrorSchema).map((detail) => toJson(ShopErrorSchema, detail));
  return { code: Code[error.code], details };
}

async function quote(client, quantity) {
  try {
    return toJson(QuoteResponseSchema, await client.quote({ article: "tea \u2615", quantity }, OPTIONS));
  } catch (error) {
    return describe(error);
  }
}

async function pack(client, quantity) {
  const items = [];
  try {
    for await (const item of client.pack({ quantity }, OPTIONS)) items.push(item.value);
  } catch (error) {
    items.push(describe(error));
  }
  return items;
}

async function callWith(transport) {
  const client = createClient(ShopService, transport);
  return {
    unary: await quote(client, 3),
    failedUnary: await quote(client, 11),
    stream: await pack(client, 3),
    failedStream: await pack(client, 11),
  };
}

export async function callWithEachProtocol(baseUrl) {
  return {
    "connect-json": await callWith(createConnectTransport({ baseUrl })),
    "connect-binary": await callWith(createConnectTransport({ baseUrl, useBinaryFormat: true })),
    "grpc-web": await callWith(createGrpcWebTransport({ baseUrl })),
  };
}
