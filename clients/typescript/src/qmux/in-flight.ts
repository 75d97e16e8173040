// Limits the data in flight to what the link delivers in a short time. Does no IO. Times are in milliseconds.
//
// `bufferedAmount` shows only the first of the buffers on a path. On a slow link, those of the kernel, proxies and
// routers hold minutes of data, which no small call or probe can overtake. So a ping follows each step of data, and its
// answer confirms the data before it. This is the method of rpcnet/src/carrier/qmux/in_flight.rs.

const QUEUE_TIME = 500; // The time for which data may wait in queues. It covers the delays of a busy peer.
const FIRST_WINDOW = 16 * 1024;
const STEPS = 8; // The number of pings for each window.
const STEP_MIN = 1024;
const STEP_MAX = 1024 * 1024;
const WINDOW_MIN = 2 * STEP_MIN;
const GROWTH_MAX = 3; // For each confirmed byte. The first burst through a traffic shaper looks like a fast link.
const ASYMMETRY_MAX = 16; // How much faster than the peer this end may send while answers wait behind the peer's data.
const STREAM_WINDOW_MAX = 4 * 1024 * 1024;
const STREAM_RATE = 125_000; // The bytes per millisecond for which the window of a stream grows.
const PINGS_MAX = 64; // The number of unanswered pings that are recorded. Further ones replace the latest.

/** An amount of stream data, and the time at which it was reached. */
type Mark = { bytes: number; at: number };

/** The state when a ping was sent. `received` counts only large records. */
type Ping = { number: number; sent: Mark; confirmed: Mark; received: number };

export class InFlight {
  #window = FIRST_WINDOW;
  #sent: Mark = { bytes: 0, at: -Infinity };
  #confirmed: Mark = this.#sent;
  #pingedBytes = 0;
  #peersBulk = 0; // The total size of the large records that have arrived.
  #baseRoundTrip?: number; // The duration of a ping that waits in no queue.
  #unanswered: Ping[] = [];

  /** Returns the window with which the peer can fill this link with one stream. */
  get streamWindow(): number {
    return Math.min(Math.floor(STREAM_RATE * (this.#baseRoundTrip ?? 0)), STREAM_WINDOW_MAX);
  }

  /** Returns the stream data that the next record may contain. */
  get budget(): number {
    const aheadOfAnswer = this.#peersBulk - (this.#unanswered[0]?.received ?? this.#peersBulk);
    const window = Math.max(this.#window, ASYMMETRY_MAX * aheadOfAnswer);
    const left = window - (this.#sent.bytes - this.#confirmed.bytes);
    return Math.max(0, Math.min(left, this.#step));
  }

  get isPingDue(): boolean {
    return this.#sent.bytes - this.#pingedBytes >= this.#step;
  }

  received(recordBytes: number): void {
    if (recordBytes >= STEP_MIN) this.#peersBulk += recordBytes;
  }

  sent(bytes: number, now: number): void {
    // After a pause, less than a step is unconfirmed, and has arrived. The pause must not lower the measured rate.
    if (this.#unanswered.length === 0 && now - this.#sent.at > this.#flightTime) {
      this.#confirmed = { bytes: this.#sent.bytes, at: now };
      this.#pingedBytes = this.#sent.bytes;
    }
    this.#sent = { bytes: this.#sent.bytes + bytes, at: now };
  }

  /** Records that a ping follows the data that was sent. */
  pinged(number: number, now: number): void {
    const sent = { bytes: this.#sent.bytes, at: now };
    this.#pingedBytes = sent.bytes;
    if (this.#unanswered.length === PINGS_MAX) this.#unanswered.pop();
    this.#unanswered.push({ number, sent, confirmed: this.#confirmed, received: this.#peersBulk });
  }

  /** Records the answer to a ping and all earlier ones. Returns the round trip, unless the answer is no news. */
  answered(number: number, now: number): number | undefined {
    const ping = this.#unanswered.filter((ping) => ping.number <= number).pop();
    if (!ping) return undefined;
    this.#unanswered = this.#unanswered.filter((ping) => ping.number > number);
    const roundTrip = now - ping.sent.at;
    const bytes = ping.sent.bytes - ping.confirmed.bytes;
    // So little data causes no queue, so a longer delay means that the path has changed.
    if (bytes <= WINDOW_MIN) this.#baseRoundTrip = roundTrip;
    this.#baseRoundTrip = Math.min(this.#baseRoundTrip ?? roundTrip, roundTrip);
    if (roundTrip > this.#flightTime) {
      this.#window = Math.max(Math.min(this.#window, this.#windowFor(bytes, roundTrip)), WINDOW_MIN);
    } else {
      const measured = this.#windowFor(bytes, now - ping.confirmed.at);
      const windowMax = this.#window + GROWTH_MAX * (ping.sent.bytes - this.#confirmed.bytes);
      this.#window = Math.max(this.#window, Math.min(measured, windowMax));
    }
    this.#confirmed = { bytes: ping.sent.bytes, at: now };
    return roundTrip;
  }

  get #step(): number {
    return Math.min(Math.max(Math.floor(this.#window / STEPS), STEP_MIN), STEP_MAX);
  }

  /** Returns the time in which the link should deliver a window, and the answer should return. */
  get #flightTime(): number {
    return 2 * (this.#baseRoundTrip ?? 0) + QUEUE_TIME;
  }

  /** Returns the window for a link that delivers `bytes` in `time`. */
  #windowFor(bytes: number, time: number): number {
    return Math.floor((bytes * this.#flightTime) / Math.max(time, 1));
  }
}
