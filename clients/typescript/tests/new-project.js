// A generated module in a new project for Node.

import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";

import { equal } from "./support.js";

/** Creates a folder with a generated module as `api.ts`, and returns functions that write and run programs there. */
function project(name, module) {
  const cwd = `generated/${name}`;
  mkdirSync(cwd);
  copyFileSync(`generated/${module}.ts`, `${cwd}/api.ts`);
  const onError = (error) => Promise.reject(new Error(error.stdout + error.stderr));
  return {
    write: (file, text) => writeFileSync(`${cwd}/${file}`, text),
    run: async (program, ...args) => (await promisify(execFile)(program, args, { cwd }).catch(onError)).stdout,
  };
}

const withUsing = (url) => `import { createClient } from "rpcnet";
  const client = createClient("${url}");
  {
    await using used = client;
    await used.reconnect();
  }
  console.log(client.state);`;

export async function generated_code_passes_the_settings_of_tsc_init({ languages }) {
  const { write, run } = project("init", "languages");
  write("main.ts", withUsing(languages.ws));
  await run("tsc", "--init");
  await run("tsc", "--noEmit");
}

export async function await_using_closes_a_client({ languages }) {
  const { write, run } = project("using", "languages");
  write("main.ts", withUsing(languages.ws));
  equal(await run("node", "main.ts"), "closed\n");
}

export async function node_runs_the_script_of_the_readme({ languages }) {
  const { write, run } = project("readme", "languages");
  const [, script] = /```ts\n(.*?)```/s.exec(readFileSync("node_modules/rpcnet/README.md", "utf8"));
  const adapted = script
    .replace("ws://127.0.0.1:7480", languages.ws)
    .replaceAll("GreetingClient", "BehaviourClient")
    .replace(/greet\(.*\)/, "echo({ data: Uint8Array.of(7) })")
    .replace("response.message", "String(response)");
  write("main.ts", adapted);
  equal(await run("node", "main.ts"), "7\n");
}
