// A made-up trace of a website's visitors, who come, send a few requests, and go. It is the same in every run.
//
// Its shape is that of a public web server's log: one request in five is the first of a visit, a visit has about five
// requests, and half of the pauses within it are shorter than two seconds.

import {
  createSeededRandom,
  ratioBetween,
  type SeededRandom,
} from "tidegate-test-support/seeded-random";

export const REQUESTS_PER_MINUTE = 20_000;

/** A request of the trace. Its time counts from the start of the trace. */
export interface TracedRequest {
  readonly seconds: number;
  readonly visitor: number;
}

const SEED = 1;
const LENGTH_S = 300;
/** Visitors also arrive for this long before the trace begins, so that it starts in a steady state. */
const LEAD_IN_S = 600;

/** The share of visits with only one request. */
const BOUNCE_SHARE = 0.3;
/** From its second request on, a visit goes on with this chance. */
const CONTINUE_CHANCE = 0.815;
/** The share of requests that load a further part of a page. Before the others, the visitor reads. */
const PAGE_PART_SHARE = 0.6;
const RETURN_CHANCE = 0.26;
/** No visitor has more requests, so a limit of 100 denies none, however fast the trace is replayed. */
const MAX_REQUESTS = 60;

/** Returns the requests in the order of their times. The visitors are numbered from 0. */
export function createTrace(): TracedRequest[] {
  const random = createSeededRandom(SEED);
  const wanted = (REQUESTS_PER_MINUTE * LENGTH_S) / 60;
  const requests: TracedRequest[] = [];

  for (let visitor = 0; requests.length < wanted; visitor += 1) {
    const arrival = random.next() * (LEAD_IN_S + LENGTH_S) - LEAD_IN_S;
    for (const seconds of drawTimes(random, arrival)) {
      if (seconds >= 0 && seconds < LENGTH_S) requests.push({ seconds, visitor });
    }
  }
  return requests.sort((a, b) => a.seconds - b.seconds);
}

/** Returns a function that yields the visitor of each request. After its end, the trace repeats with new visitors. */
export function replayTrace(): () => number {
  const visitors = Int32Array.from(createTrace(), ({ visitor }) => visitor);
  const visitorCount = 1 + visitors.reduce((max, visitor) => Math.max(max, visitor));
  let index = -1;
  let offset = 0;
  return () => {
    index += 1;
    if (index === visitors.length) {
      index = 0;
      offset += visitorCount;
    }
    return offset + visitors[index]!;
  };
}

/** Returns the times of all requests of one visitor. */
function drawTimes(random: SeededRandom, arrival: number): number[] {
  const times: number[] = [];
  let seconds = arrival;
  do {
    times.push(seconds);
    let goesOn = random.next() >= BOUNCE_SHARE;
    while (goesOn) {
      const isPagePart = random.next() < PAGE_PART_SHARE;
      seconds += isPagePart ? ratioBetween(random, 0.3, 3) : ratioBetween(random, 3, 60);
      times.push(seconds);
      goesOn = random.next() < CONTINUE_CHANCE;
    }
    seconds += ratioBetween(random, 60, 240);
  } while (random.next() < RETURN_CHANCE);
  return times.slice(0, MAX_REQUESTS);
}
