// The entry point `rpcnet/json`. Converts the values of generated types to and from the JSON of the HTTP gateway.

import { withForms } from "../codec/forms.js";
import type { Mismatch } from "../codec/paths.js";
import type { Codec } from "../codec/values.js";
import { messageOf } from "../errors.js";
import { JSON_FORMS } from "./forms.js";
import { parse } from "./parse.js";
import { Written } from "./write.js";

/**
 * Returns a value as the JSON that the HTTP gateway reads.
 *
 * Each generated type has a codec, such as `OrderCodec`. Those of a method are `args`, `response` and `error` in its
 * `definition`, as in `Orders.search.definition.args`. For a list, use `codec.list(OrderCodec)`.
 *
 * Throws a `TypeError` if the value does not fit the type, or if JSON cannot represent it.
 */
export function toJson<T>(type: Codec<T>, value: T): string {
  try {
    const { text, hasAmbiguousKey, convertedKeys } = write(type, value);
    if (hasAmbiguousKey && write(type, read(type, text)).convertedKeys !== convertedKeys) {
      const advice = "derive JsonSchema for a type that has no description, or give a tag to an untagged enum";
      throw new TypeError(`JSON cannot represent the type of a map's keys: ${advice}`);
    }
    return text;
  } catch (error) {
    throw failure("write JSON", error);
  }
}

/**
 * Reads the JSON of `toJson` or of the HTTP gateway. Pass the text itself, because `JSON.parse` rounds large integers.
 *
 * Throws a `SyntaxError` if the text is not JSON, and a `TypeError` if it does not fit the type.
 */
export function fromJson<T>(type: Codec<T>, text: string): T {
  try {
    if (typeof text !== "string") throw new TypeError("expected the text, because JSON.parse rounds large integers");
    return read(type, text);
  } catch (error) {
    throw failure("read JSON", error);
  }
}

const read = <T>(type: Codec<T>, text: string): T => withForms(JSON_FORMS, () => type.decode(parse(text)));
const write = <T>(type: Codec<T>, value: T) => withForms(JSON_FORMS, () => new Written(type.encode(value)));

function failure(action: string, error: unknown): Error {
  const { path, reason }: Mismatch = Object(error);
  const cause = path ? `${path.replace(/^\./, "")}: ${reason}` : messageOf(error);
  return new (error instanceof SyntaxError ? SyntaxError : TypeError)(`cannot ${action}: ${cause}`);
}
