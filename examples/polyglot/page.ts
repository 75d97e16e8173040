// The script of page.html. `run` generates chat.ts from schema.lock.

import { connect } from "rpcnet";

import { ChatClient } from "./chat.js";

const form = document.forms[0];
const [answer, status] = document.querySelectorAll("#answer, #status");
const client = connect(`ws://${location.host}/rpc`);
let current: AbortController | undefined;

form.addEventListener("submit", (event) => {
  event.preventDefault();
  current?.abort();
  current = new AbortController();
  void ask(String(new FormData(form).get("prompt")), current.signal);
});

async function ask(prompt: string, signal: AbortSignal): Promise<void> {
  answer.replaceChildren();
  status.textContent = "Answering…";
  try {
    let worker: string | undefined;
    for await (const token of new ChatClient(await client).answer({ prompt, start: 0 }, { signal })) {
      if (token.worker !== worker) {
        worker = token.worker;
        answer.appendChild(document.createElement("small")).textContent = worker;
      }
      answer.append(token.text);
    }
    status.textContent = "Complete.";
  } catch (error) {
    if (!signal.aborted) status.textContent = `Failed: ${error}`;
  }
}
