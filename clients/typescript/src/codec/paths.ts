// Records where in a message a value does not fit its type.

/** The error of a codec. `path` has the names on the wire, as in `.order.lines[2].email`. */
export type Mismatch = TypeError & { path?: string; reason?: string };

/** Throws the error of a part, with `step` before its path and `prefix` before its message. */
export function locate(error: unknown, step: string, prefix = ""): never {
  if (!(error instanceof TypeError)) throw error;
  const { message, path = "", reason = message } = error as Mismatch;
  throw Object.assign(new TypeError(prefix + message), { path: step + path, reason });
}

/** Encodes the value of a map or of a variant. The key stays out of an error's message, because it may be secret. */
export function encodeAt<T, W>(key: unknown, codec: { encode(value: T): W }, value: T): W {
  try {
    return codec.encode(value);
  } catch (error) {
    locate(error, `.${String(key)}`);
  }
}
