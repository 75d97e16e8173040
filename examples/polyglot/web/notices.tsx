// Notices from the server, and errors.

import { useSyncExternalStore } from "react";
import { ApplicationError } from "rpcnet";

import type { HandlerError } from "./contract.js";

const NOTICES_MAX = 4;

let notices: string[] = [];
const listeners = new Set<() => void>();

function setNotices(next: string[]): void {
  notices = next;
  listeners.forEach((listener) => listener());
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export function showNotice(text: string): void {
  setNotices([...notices, text].slice(-NOTICES_MAX));
}

export function Notices() {
  const shown = useSyncExternalStore(subscribe, () => notices);
  return (
    <div className="notices" aria-live="polite">
      {shown.map((text, index) => (
        <p key={index}>
          <span>{text}</span>
          <button aria-label="Dismiss" onClick={() => setNotices(shown.toSpliced(index, 1))}>
            ×
          </button>
        </p>
      ))}
    </div>
  );
}

export function Failure({ error }: { error: Error | null }) {
  const shown = error instanceof ApplicationError ? (error.value as HandlerError) : error;
  return shown && <p role="alert">{shown.message}</p>;
}
