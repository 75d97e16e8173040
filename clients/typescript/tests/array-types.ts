// The typed arrays that the compiler accepts and refuses. This file is not run.

import type { ArraysClient } from "./generated/arrays.js";

export async function use(client: ArraysClient): Promise<[Float32Array, number[]]> {
  const data = new Float32Array(6);
  await client.matrix({ value: [data, data] });
  await client.integers({ value: new BigInt64Array(2) });
  // @ts-expect-error An i64 is a bigint.
  await client.integers({ value: data });
  // @ts-expect-error The elements have a type.
  await client.tensor({ value: { shape: [6], data: new Int32Array(6) } });
  const tensor = await client.tensor({ value: { shape: [2, 3], data } });
  return [tensor.data, await client.floats({ value: data })];
}
