// The values of testing/conformance/src/samples.rs.

import { pattern, range } from "./support.js";

const shape = (id) =>
  [
    { tag: "Point" },
    { tag: "Circle", value: id },
    { tag: "Line", value: [id, id + 1] },
    { tag: "Square", value: { side: id } },
  ][id % 4];

const record = (id) => ({
  id,
  name: `record ${id}`,
  score: id % 2 === 0 ? id / 4 : null,
  shape: shape(id),
  data: pattern(id % 5),
});

export const samples = {
  signed: [-(2n ** 63n), -2_147_483_649n, -32_769n, -129n, -33n, -1n, 0n, 2n ** 63n - 1n],
  unsigned: [0n, 127n, 128n, 256n, 65_536n, 4_294_967_296n, 2n ** 64n - 1n],
  floats: [0, -1.5, 0.1, Number.MAX_VALUE, Infinity],
  texts: ["", "Grüße, 世界 🦀", "a".repeat(300)],
  bytes: [pattern(0), Uint8Array.of(0, 255), pattern(300)],
  tuples: [
    [1, true, "a"],
    [300, false, "ß"],
  ],
  records: range(100).map(record),
  no_records: [],
  shapes: range(100).map(shape),
  maps: range(20).map((length) => new Map(range(length).map((id) => [id, record(id)]))),
};
