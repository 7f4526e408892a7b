// Holds back gossip requests to a peer whose answers are queueing up, on the network or in a busy process.
//
// An answer contains all counts that were missing when its request was sent. If answers take ten rounds and each round
// sends a request, every count arrives ten times, and that load keeps the answers slow long after a stall has ended.
// So a congested peer gets one request at a time. As in TCP Vegas, the sign of congestion is a round trip that exceeds
// the shortest one, so a peer that is merely far away is not affected.

import { LARGE_ANSWER_BYTES } from "./expected-answers.ts";

/** A peer counts as congested for this many times the queueing delay of an answer. */
const CONGESTED_PER_DELAY = 4;
/** A request or its answer may be lost, so the wait for it must end. */
const MAX_CONGESTED_US = 4_000_000;
/** Addresses come and go. A peer is forgotten if it was not asked for this long. */
const FORGET_IDLE_PEER_US = 60_000_000;

/** Messages round their timestamps down to a microsecond. */
const TIMESTAMP_ROUNDING_US = 1;

interface Link {
  lastRequestAt: number;
  /** Whether the last request is still unanswered. */
  isWaiting: boolean;
  shortestRoundTripUs: number;
  congestedUntil: number;
}

export class Congestion {
  /** By the address of the peer. */
  readonly #links = new Map<string, Link>();

  /** Whether a new request to this peer must wait for the answer to the last one. */
  holdsBack(address: string, now: number): boolean {
    const link = this.#links.get(address);
    if (link === undefined) return false;
    return link.isWaiting && now < link.congestedUntil;
  }

  recordRequest(address: string, now: number): void {
    const link = this.#links.get(address);
    this.#links.set(address, {
      lastRequestAt: now,
      isWaiting: true,
      shortestRoundTripUs: link?.shortestRoundTripUs ?? Number.POSITIVE_INFINITY,
      congestedUntil: link?.congestedUntil ?? now,
    });
  }

  recordAnswer(address: string, answer: { roundTripUs: number; bytes: number }, now: number): void {
    const link = this.#links.get(address);
    if (link === undefined) return;

    const requestedAt = now - answer.roundTripUs;
    const answersLastRequest = requestedAt + TIMESTAMP_ROUNDING_US >= link.lastRequestAt;
    if (answersLastRequest) {
      link.isWaiting = false;
    }
    link.shortestRoundTripUs = Math.min(link.shortestRoundTripUs, answer.roundTripUs);

    // Small answers cost little, and on a lossy network their repetition keeps the counts fresh.
    if (answer.bytes < LARGE_ANSWER_BYTES) return;

    const queueingUs = answer.roundTripUs - link.shortestRoundTripUs;
    const congestedUs = Math.min(CONGESTED_PER_DELAY * queueingUs, MAX_CONGESTED_US);
    link.congestedUntil = Math.max(link.congestedUntil, now + congestedUs);
  }

  forgetIdlePeers(now: number): void {
    for (const [address, { lastRequestAt }] of this.#links) {
      if (now - lastRequestAt > FORGET_IDLE_PEER_US) this.#links.delete(address);
    }
  }
}
