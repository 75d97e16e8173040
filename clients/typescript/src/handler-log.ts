// The default log for the exceptions of handlers.

/** A server's refusal, its argument, and the kind of the mistake. The rest can quote a value or the key of a map. */
const REFUSAL =
  /(^|Error: |\w\.\w+: )(invalid argument(?= `)|the server refused the request)(?: .cannot decode the arguments:)?(?: `(\w*)[^`]*`: )?((?:invalid|unknown|missing) (?:type|value|length|variant|field))?.*/gm;

/** Logs an exception. If a refusal is among its causes, logs their messages and stacks without the values. */
export function logHandlerError(error: unknown, method: string): void {
  const causes = new Set([error]);
  let texts = "";
  for (const value of causes) {
    const { message = value, stack, cause, errors } = Object(value);
    for (const text of [message, stack]) if (typeof text === "string") texts += `${text}\n`;
    [cause, errors].flat().forEach((inner) => causes.add(inner));
  }
  const logged = texts.replace(REFUSAL, "$1$2 `$3`: $4");
  console.error(logged === texts ? error : logged, method);
}
