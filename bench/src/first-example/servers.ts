// The first example on Redis as users run it: whole Express and Fastify servers, beside the first example of each peer.

import type { Answer, Benchmark } from "../benchmark.ts";
import { ratioBar, showGain } from "../report/figures.ts";
import { ratio, type Section } from "../report/section.ts";
import { boundSpeed } from "../report/speed-bound.ts";
import { replayTrace } from "../traffic/real-visitors.ts";
import { measureServers, type ServerSetup, summarize } from "./measure-servers.ts";
import { planHybridRounds, planRounds, type RoundPlan } from "./rounds.ts";
import { createRotation, EVERYDAY_LIMIT, FRAMEWORKS, PAGE } from "./settings.ts";

/** Few enough that each has a request in every turn, even over one connection. */
const BUSY_VISITORS = 250;

/** A server of Tidegate, and its peer. */
interface Pair {
  readonly name: string;
  readonly ours: string;
  readonly other: string;
  readonly setup: ServerSetup;
  /** The speed that Tidegate should reach, divided by the peer's, by the number of connections. */
  readonly targets: Readonly<Record<number, number>>;
}

const CENTRAL: ServerSetup = {
  coordination: "central",
  isDistant: false,
  connections: [1, 4, 64],
  openVisitors: () => createRotation(BUSY_VISITORS),
};
const HYBRID: ServerSetup = {
  coordination: "hybrid",
  isDistant: false,
  connections: [1, 64],
  openVisitors: replayTrace,
};

const CENTRAL_PAIRS = pairsOf("on Redis", CENTRAL);
const HYBRID_PAIRS = [
  ...pairsOf("under hybrid, Redis on the same machine", HYBRID, { 1: 2, 64: 1.6 }),
  ...pairsOf("under hybrid, Redis 1 ms away", { ...HYBRID, isDistant: true }),
];

export const serversBenchmark: Benchmark = {
  name: "servers",
  page: PAGE,
  run: (effort) => measurePairs(CENTRAL_PAIRS, planRounds(2, effort)),
  answer: (sections) => [
    answerPairs(CENTRAL_PAIRS, sections, {
      question: "How fast is a whole server on Redis?",
      name: "redis-servers",
      before:
        `A server with one route gets requests from ${BUSY_VISITORS} busy visitors behind a proxy. Tidegate sends ` +
        "concurrent checks to Redis in one call, so it gains with the number of busy connections. Most servers " +
        "have only a few.",
      after: "Redis is on the same machine. A network adds the same round trip to both.",
    }),
  ],
};

export const hybridServersBenchmark: Benchmark = {
  name: "hybrid-servers",
  page: PAGE,
  run: (effort) => measurePairs(HYBRID_PAIRS, planHybridRounds(effort)),
  answer: (sections) => [
    answerPairs(HYBRID_PAIRS, sections, {
      question: "How fast is a whole server under hybrid?",
      name: "hybrid-servers",
      before:
        'With `coordination: "hybrid"`, most requests do not wait for Redis. Here the real visitors have a limit ' +
        `of ${EVERYDAY_LIMIT} a minute, and come as fast as the server answers.`,
      after:
        "The peers ask Redis for each request and count exactly, whereas `hybrid` [is approximate]" +
        "(coordination.md#the-price). With more servers, each has less credit, and so asks Redis more often.",
    }),
  ],
};

function pairsOf(situation: string, setup: ServerSetup, targets: Pair["targets"] = {}): Pair[] {
  return Object.entries(FRAMEWORKS).map(([framework, contenders]) => {
    return { name: `${framework} server ${situation}`, ...contenders, setup, targets };
  });
}

function describeLoad(connections: number): string {
  return connections === 1 ? "1 connection" : `${connections} connections`;
}

function titleOf({ name }: Pair, connections: number): string {
  return `${name}, ${describeLoad(connections)}`;
}

async function* measurePairs(pairs: readonly Pair[], plan: RoundPlan): AsyncIterable<Section> {
  for (const pair of pairs) {
    const names = [pair.ours, pair.other];
    const slices = await measureServers(names, pair.setup, plan);
    for (const connections of pair.setup.connections) {
      yield {
        title: titleOf(pair, connections),
        how: "",
        measurements: names.map((contender) => summarize(slices, contender, connections)),
        comparator: pair.other,
        bounds: boundSpeed(titleOf(pair, connections), pair, pair.targets[connections], "rates"),
      };
    }
  }
}

/** The prose has the sentences `before` and `after` the table. */
function answerPairs(
  pairs: readonly Pair[],
  sections: readonly Section[],
  prose: { question: string; name: string; before: string; after: string },
): Answer {
  const results = pairs.map((pair) => {
    const { name, ours, other, setup } = pair;
    const comparisons = setup.connections.map((connections) => {
      const work = titleOf(pair, connections);
      const section = sections.find(({ title }) => title === work)!;
      const headline = { setting: name, load: describeLoad(connections) };
      return { work, other, ratio: ratio(section, ours, other), headline };
    });
    const cells = comparisons.map((one) => showGain(one.ratio, "as many"));
    return { comparisons, row: `| ${name} | ${other} | ${cells.join(" | ")} |` };
  });

  const head = ["server", "beside", ...pairs[0]!.setup.connections.map(describeLoad)];
  return {
    question: prose.question,
    text:
      `${prose.before} Compared with the usual limiter, the server answers this many requests a second:\n\n` +
      `| ${head.join(" | ")} |\n|${"---|".repeat(head.length)}\n` +
      `${results.map(({ row }) => row).join("\n")}\n\n${prose.after}`,
    name: prose.name,
    chart: {
      title: "Requests a second ÷ the usual limiter",
      hint: "further right is better; logarithmic scale",
      groups: results.map(({ comparisons }) =>
        comparisons.map((one) => ratioBar(one.work, one.ratio)),
      ),
      isRatios: true,
    },
    section: sections[0]!,
    comparisons: results.flatMap(({ comparisons }) => comparisons),
  };
}
