// The default log for the exceptions of handlers.

/** A server's refusal up to the field and the kind of the mistake. The text after them can quote the value. */
const REFUSAL =
  /^.*?(invalid argument `[^`]*`: |the server refused the request( .cannot decode the arguments: `[^`]*`: )?)((invalid|unknown|missing) (type|value|length|variant|field))?/s;

/** Logs an exception, or only the start of the refusal that has caused it. */
export function logHandlerError(error: unknown, method: string): void {
  const causes = new Set([error]);
  for (const value of causes) {
    const { message = value, cause, errors } = Object(value);
    const refusal = typeof message === "string" && REFUSAL.exec(message);
    if (refusal) return console.error(refusal[0], method);
    [cause, errors].flat().forEach((inner) => causes.add(inner));
  }
  console.error(error, method);
}
