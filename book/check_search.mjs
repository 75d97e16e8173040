// Asks the search of the rendered book ten everyday questions: `node book/check_search.mjs FOLDER`.
//
// It uses the index, the library and the options of the book's search field. A result is an answer if its section
// contains all texts that are listed with the question.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createContext, runInContext } from "node:vm";

const RANK_MAX = 3;

const QUESTIONS = [
  ["how do I send a token?", "SendBearerToken::new"],
  ["how do I set a timeout?", "with_timeout", "rpc(timeout"],
  ["how do I return an error?", "Err(HandlerError::"],
  ["how do I share state between calls?", "&self", "Mutex"],
  ["how do I stream responses?", "impl Stream", ".next()"],
  ["how do I test a service?", "InProcess::new"],
  ["how do I enable TLS?", "rpcnet cert"],
  ["how do I build a Docker image?", "docker build"],
  ["how do I call a service from Python?", "rpcnet.Client("],
  ["how do I retry a failed call?", "rpc(idempotent"],
];

/** Returns a function that searches the book, and returns the sections in the order of their ranks. */
function loadSearch(folder) {
  const page = createContext({ search: {} });
  page.window = page;
  for (const prefix of ["elasticlunr", "searchindex"]) {
    const script = readdirSync(folder).find((name) => name.startsWith(prefix));
    if (!script) throw new Error(`${folder} has no search index: run \`mdbook build\` first`);
    runInContext(readFileSync(join(folder, script), "utf8"), page);
  }
  const { index, search_options: options, doc_urls: urls } = page.search;
  const loaded = page.elasticlunr.Index.load(index);
  return (question) => loaded.search(question, options).map(({ ref, doc }) => ({ url: urls[ref], text: doc.body }));
}

const [folder] = process.argv.slice(2);
if (!folder) throw new Error("usage: check_search.mjs FOLDER");
const search = loadSearch(folder);

for (const [question, ...texts] of QUESTIONS) {
  const results = search(question);
  const rank = 1 + results.findIndex((result) => texts.every((text) => result.text.includes(text)));
  console.log(`${question} ${rank === 0 ? "no answer" : `result ${rank}: ${results[rank - 1].url}`}`);
  if (rank === 0 || rank > RANK_MAX) {
    const first = results.slice(0, RANK_MAX).map((result) => result.url);
    console.error(`  error: no answer among ${first.join(", ")}`);
    process.exitCode = 1;
  }
}
