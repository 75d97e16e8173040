// Decides when a connection is probed, is silent and has expired, as docs/FAILURES.md specifies it. Does no IO. Times
// are in milliseconds.
//
// Timers may be a minute late in a hidden tab, and may run before waiting messages after a page was blocked. Therefore
// silence counts from the probe that was really sent, and each verdict waits until the page has had time to read.

/** The time in which a page that runs again reads the messages that have arrived. */
export const READING_TIME = 50;

const KEEP_ALIVE_MAX = 10_000;
const KEEP_ALIVE_MIN = 10;
const KEEP_ALIVES_PER_TIMEOUT = 3;
const PROBE_INTERVAL_MIN = 100;
const PROBE_TIMEOUT_MIN = 200; // TCP's shortest retransmission timeout.
const PROBE_TIMEOUTS = 7;
const ANSWER_DELAY = 25;
const GRACE = 200;
const ROUND_TRIPS_KEPT = 4;

/** The stages of silence, in their order. Idempotent calls also start elsewhere once the peer is `"overdue"`. */
const HEALTHS = ["alive", "silent", "overdue", "expired"] as const;
export type Health = (typeof HEALTHS)[number];

export interface LivenessSettings {
  /** The time without a received byte after which the connection has expired. */
  timeout: number;
  /** The time for which a probe may be unanswered before the peer is overdue, if the user has set one. */
  tolerance?: number;
}

/** Returns the time without received bytes after which a probe is due. `quiet` is the time without a call or item. */
export function probeInterval(isInUse: boolean, quiet: number, roundTrip: number, keepAlive: number): number {
  if (!isInUse) return keepAlive;
  return Math.min(Math.max(quiet, roundTrip, PROBE_INTERVAL_MIN), keepAlive);
}

/** Returns the time for which a probe is unanswered before a connection is silent. */
export function silentAfter(roundTrip: number): number {
  const probeTimeout = Math.max(1.5 * roundTrip + ANSWER_DELAY, PROBE_TIMEOUT_MIN);
  return PROBE_TIMEOUTS * probeTimeout + GRACE;
}

export class Liveness {
  #health: Health = "alive";
  #heardAt: number;
  #sentAt: number;
  #usedAt: number;
  /** The time of the last received byte, or of the first data that was sent after it. */
  #waitingSince: number;
  /** The time of the oldest probe since the last received byte. */
  #probedAt?: number;
  /** The time at which a verdict was found to be due. It takes effect when the page has read. */
  #readingSince?: number;
  readonly #roundTrips: number[] = [];
  readonly #keepAlive: number;

  constructor(
    readonly settings: LivenessSettings,
    now: number,
  ) {
    this.#heardAt = now;
    this.#sentAt = now;
    this.#usedAt = now;
    this.#waitingSince = now;
    this.#keepAlive = Math.min(Math.max(settings.timeout / KEEP_ALIVES_PER_TIMEOUT, KEEP_ALIVE_MIN), KEEP_ALIVE_MAX);
  }

  get health(): Health {
    return this.#health;
  }

  /** Records received bytes of any kind. */
  heard(now: number): void {
    this.#health = "alive";
    this.#heardAt = now;
    this.#waitingSince = now;
    this.#probedAt = undefined;
    this.#readingSince = undefined;
  }

  /** Records sent bytes of any kind. */
  sent(now: number): void {
    this.#sentAt = now;
  }

  /** Records data of a call in either direction. */
  used(now: number): void {
    if (this.#usedAt <= this.#heardAt) this.#waitingSince = now;
    this.#usedAt = now;
  }

  measured(roundTrip: number): void {
    this.#roundTrips.push(roundTrip);
    if (this.#roundTrips.length > ROUND_TRIPS_KEPT) this.#roundTrips.shift();
  }

  /** Updates the health. Returns whether a probe must be sent. */
  check(now: number, isInUse: boolean): boolean {
    if (now >= this.#nextVerdictAt()) {
      this.#readingSince ??= now;
      if (now >= this.#readingSince + READING_TIME) this.#judge(this.#readingSince);
    }
    if (now < this.#nextProbeAt(isInUse)) return false;
    this.#probedAt ??= now;
    this.#sentAt = now;
    return true;
  }

  /** Returns the time at which `check` has something to do. */
  nextCheckAt(isInUse: boolean): number {
    const verdictAt = this.#readingSince === undefined ? this.#nextVerdictAt() : this.#readingSince + READING_TIME;
    return Math.min(verdictAt, this.#nextProbeAt(isInUse));
  }

  /** Returns the shortest recent round trip. Longer ones include queues, or pauses of this page. */
  get #roundTrip(): number {
    return this.#roundTrips.length > 0 ? Math.min(...this.#roundTrips) : 0;
  }

  #nextProbeAt(isInUse: boolean): number {
    const keepAliveAt = this.#sentAt + this.#keepAlive; // The peer needs signs of life even while it sends.
    if (this.#probedAt !== undefined) return keepAliveAt;
    const quiet = this.#heardAt - this.#usedAt;
    const probeAt = this.#waitingSince + probeInterval(isInUse, quiet, this.#roundTrip, this.#keepAlive);
    return Math.min(probeAt, keepAliveAt);
  }

  /** Returns the time from which the connection has this health, unless a byte arrives. */
  #startOf(health: Health): number {
    if (this.#probedAt === undefined) return Infinity;
    const { timeout, tolerance } = this.settings;
    const usual = silentAfter(this.#roundTrip);
    switch (health) {
      case "alive":
        return this.#heardAt;
      case "silent":
        return this.#probedAt + Math.min(usual, tolerance ?? usual);
      case "overdue":
        return this.#probedAt + (tolerance ?? usual);
      case "expired":
        return Math.max(this.#heardAt + timeout, this.#probedAt + Math.min(usual, this.#keepAlive));
    }
  }

  #nextVerdictAt(): number {
    if (this.#probedAt === undefined) return Infinity;
    const worse = HEALTHS.slice(HEALTHS.indexOf(this.#health) + 1);
    return Math.min(...worse.map((health) => this.#startOf(health)));
  }

  /** Takes the verdicts that were due at `time`, up to which the page has read. */
  #judge(time: number): void {
    this.#readingSince = undefined;
    for (const health of HEALTHS) {
      if (time >= this.#startOf(health)) this.#health = health;
    }
  }
}
