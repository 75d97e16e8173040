// Recognizes the application's values. Unlike `instanceof`, this also works for another realm, such as jsdom's.

export const hasType = (value: unknown, name: string) => Object.prototype.toString.call(value) === `[object ${name}]`;

export const isBytes = (value: unknown): value is Uint8Array =>
  ArrayBuffer.isView(value) && hasType(value, "Uint8Array");

export const isList = (value: unknown): value is ArrayLike<unknown> =>
  Array.isArray(value) || (ArrayBuffer.isView(value) && "length" in value);

/** Recognizes a string without lone surrogates. */
export const isText = (value: unknown): value is string => typeof value === "string" && value.isWellFormed();
