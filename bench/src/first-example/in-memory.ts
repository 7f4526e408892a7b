// The first example in memory, beside the first example of each peer: `check`, and the middlewares.

import type { Answer, Benchmark, Effort } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import { barOf, barsOf, count, showGain } from "../report/figures.ts";
import { ratio, type Section } from "../report/section.ts";
import { planRounds } from "./rounds.ts";
import { BUCKET, FLEXIBLE, FRAMEWORKS, SLIDING } from "./settings.ts";

const CHECK_FILE = new URL("./check.ts", import.meta.url);
const MIDDLEWARE_FILE = new URL("./middleware.ts", import.meta.url);
const KEY_COUNTS = [100, 100_000];
const VISITORS = 100;

export const memoryBenchmark: Benchmark = {
  name: "memory",
  async *run(effort) {
    for (const keys of KEY_COUNTS) {
      yield {
        title: `In memory, ${count(keys)} keys`,
        how: `The processor time of \`await check\`, one at a time, over ${count(keys)} keys. Less is better.`,
        measurements: await measure(CHECK_FILE, [SLIDING, FLEXIBLE, BUCKET], keys, effort),
        comparator: FLEXIBLE,
      };
    }
  },
  answer: (sections) => [answerChecks(sections)],
};

export const middlewareBenchmark: Benchmark = {
  name: "middleware",
  async *run(effort) {
    for (const [framework, { ours, other }] of Object.entries(FRAMEWORKS)) {
      yield {
        title: `Middleware in ${framework}`,
        how:
          "The processor time of a request, from the call of the middleware until the response is written. Less " +
          `is better. The requests come from ${VISITORS} addresses, with ${framework}'s own objects but no socket.`,
        measurements: await measure(MIDDLEWARE_FILE, [ours, other], VISITORS, effort),
        comparator: other,
      };
    }
  },
  answer: (sections) => [answerMiddlewares(sections)],
};

async function measure(file: URL, names: readonly string[], keys: number, effort: Effort) {
  const { sliceMs, ...plan } = planRounds(names.length, effort);
  const args = [String(keys)];
  const results = await measureInTurn({ ...plan, file, names, args, request: { sliceMs } });
  return names.map((contender, index) => {
    return { contender, unit: "µs", values: results[index]!.map(({ us }) => us!) } as const;
  });
}

function answerChecks(sections: readonly Section[]): Answer {
  const loads = sections.map((section, index) => {
    return { section, keys: `${count(KEY_COUNTS[index]!)} keys` };
  });
  const rows = loads.map(({ section, keys }) => {
    const cells = [SLIDING, BUCKET].map((ours) =>
      showGain(ratio(section, FLEXIBLE, ours), "as fast"),
    );
    return `| ${keys} | ${cells.join(" | ")} |`;
  });
  return {
    question: "How fast is a check in memory?",
    text:
      "Compared with rate-limiter-flexible, `check` is:\n\n" +
      `| over | sliding window | token bucket |\n|---|---|---|\n${rows.join("\n")}\n\n` +
      "A busy sliding window has about 21 spans, while the peer's fixed window is one counter.",
    name: "memory",
    chart: {
      title: "Time of a check in memory",
      hint: "less is better",
      groups: loads.map(({ section, keys }) =>
        [SLIDING, BUCKET, FLEXIBLE].map((name) => {
          return { ...barOf(section, name), label: `${keys}: ${name}` };
        }),
      ),
    },
    section: sections[0]!,
    comparisons: loads.map(({ section, keys }) => ({
      work: `check in memory, ${keys}`,
      other: FLEXIBLE,
      ratio: ratio(section, FLEXIBLE, SLIDING),
      headline: { setting: "`check` in memory", load: keys },
    })),
  };
}

function answerMiddlewares(sections: readonly Section[]): Answer {
  const comparisons = Object.entries(FRAMEWORKS).map(([framework, { ours, other }], index) => ({
    work: `${framework} middleware in memory`,
    other,
    ratio: ratio(sections[index]!, other, ours),
    headline: { setting: `${framework} middleware in memory`, load: `${VISITORS} keys` },
  }));
  const [express, fastify] = comparisons.map((one) =>
    showGain(one.ratio, `as fast as ${one.other}`),
  );
  return {
    question: "How much time does a middleware add?",
    text:
      `In Express, \`limitRequests\` is ${express}. In Fastify, it is ${fastify}. All of them count in memory ` +
      "and send their default headers. The times include writing the response, but not reading the request.",
    name: "middleware",
    chart: {
      title: "Time per request",
      hint: "less is better",
      groups: sections.map((section) => barsOf(section)),
    },
    section: sections[0]!,
    comparisons,
  };
}
