// The first example in memory, beside the first example of each peer: the middlewares, and `check`.

import type { Answer, Benchmark, Effort } from "../benchmark.ts";
import { measureInTurn } from "../process/contender.ts";
import { barOf, ratioBar, showGain } from "../report/figures.ts";
import { type Measurement, ratio, type Section } from "../report/section.ts";
import { boundSpeed } from "../report/speed-bound.ts";
import { mean } from "../report/statistics.ts";
import { FEW_KEYS, type LoadName, MANY_KEYS, REAL_VISITORS } from "./loads.ts";
import { planRounds, planTraceRounds } from "./rounds.ts";
import { BEHIND_PROXY, BUCKET, FLEXIBLE, FRAMEWORKS, PAGE, SLIDING } from "./settings.ts";

const CHECK_FILE = new URL("./check.ts", import.meta.url);
const MIDDLEWARE_FILE = new URL("./middleware.ts", import.meta.url);

const WITHOUT_PROXY = "without a proxy";
const CHECK_LOADS: readonly LoadName[] = [FEW_KEYS, MANY_KEYS, REAL_VISITORS];
const MIDDLEWARE_LOADS: readonly LoadName[] = [FEW_KEYS, REAL_VISITORS];

/** The speed that Tidegate should reach under a load, divided by the peer's. */
type Targets = Partial<Record<LoadName, number>>;

const CHECK_TARGETS: Targets = { [FEW_KEYS]: 0.95, [REAL_VISITORS]: 0.85 };

/** Most applications are behind a proxy, so those come first. */
const APPLICATIONS = [
  describeApplication("Express", BEHIND_PROXY, { [FEW_KEYS]: 2, [REAL_VISITORS]: 1.35 }),
  describeApplication("Fastify", BEHIND_PROXY, { [FEW_KEYS]: 2, [REAL_VISITORS]: 1.15 }),
  describeApplication("Express", WITHOUT_PROXY, { [FEW_KEYS]: 2, [REAL_VISITORS]: 1.35 }),
  describeApplication("Fastify", WITHOUT_PROXY, { [FEW_KEYS]: 1, [REAL_VISITORS]: 0.9 }),
];

export const middlewareBenchmark: Benchmark = {
  name: "middleware",
  page: PAGE,
  async *run(effort) {
    for (const { name, place, ours, other, targets } of APPLICATIONS) {
      for (const load of MIDDLEWARE_LOADS) {
        const title = `${name}, ${load}`;
        yield {
          title,
          how: "",
          measurements: await measure(MIDDLEWARE_FILE, [ours, other], [load, place], effort),
          comparator: other,
          bounds: boundSpeed(title, { ours, other }, targets[load], "times"),
        };
      }
    }
  },
  answer: (sections) => [answerMiddlewares(sections)],
};

export const memoryBenchmark: Benchmark = {
  name: "memory",
  page: PAGE,
  async *run(effort) {
    for (const load of CHECK_LOADS) {
      yield {
        title: `In memory, ${load}`,
        how: "",
        measurements: await measure(CHECK_FILE, [SLIDING, FLEXIBLE, BUCKET], [load], effort),
        comparator: FLEXIBLE,
        bounds: boundSpeed(
          `\`check\` in memory, ${load}`,
          { ours: SLIDING, other: FLEXIBLE },
          CHECK_TARGETS[load],
          "times",
        ),
      };
    }
  },
  answer: (sections) => [answerChecks(sections)],
};

function describeApplication(framework: keyof typeof FRAMEWORKS, place: string, targets: Targets) {
  return { name: `${framework} ${place}`, place, targets, ...FRAMEWORKS[framework] };
}

async function measure(
  file: URL,
  names: readonly string[],
  args: readonly [LoadName, ...string[]],
  effort: Effort,
): Promise<Measurement[]> {
  const isTrace = args[0] === REAL_VISITORS;
  const { sliceMs, ...plan } = isTrace ? planTraceRounds(effort) : planRounds(names.length, effort);
  const results = await measureInTurn({ ...plan, file, names, args, request: { sliceMs } });

  return names.map((contender, index) => {
    const times = results[index]!.map(({ us }) => us!);
    return { contender, unit: "µs", values: isTrace ? mergeRounds(times) : times };
  });
}

/** A round of the trace is short, so this returns the mean of every 40. A median would omit garbage collection. */
function mergeRounds(times: readonly number[]): number[] {
  const groups = Map.groupBy(times, (_, round) => Math.floor(round / 40));
  return Array.from(groups.values(), mean);
}

function answerMiddlewares(sections: readonly Section[]): Answer {
  const applications = APPLICATIONS.map(({ name, ours, other }) => {
    const comparisons = MIDDLEWARE_LOADS.map((load) => {
      const work = `${name}, ${load}`;
      const section = sections.find(({ title }) => title === work)!;
      const headline = { setting: `${name}, in memory`, load };
      return { work, other, ratio: ratio(section, other, ours), headline };
    });
    const cells = comparisons.map((one) => showGain(one.ratio, "as fast"));
    return { comparisons, row: `| ${name} | ${other} | ${cells.join(" | ")} |` };
  });
  return {
    question: "How much time does a middleware add?",
    text:
      "Compared with the usual limiter, `limitRequests` is:\n\n" +
      `| in | beside | ${MIDDLEWARE_LOADS.join(" | ")} |\n|---|---|---|---|\n` +
      `${applications.map(({ row }) => row).join("\n")}\n\n` +
      "All of them count in memory and send their default headers. The times include writing the response, but " +
      "not reading the request. Behind a proxy, the other limiters need their framework's setting for it, and " +
      "Tidegate needs none.",
    name: "middleware",
    chart: {
      title: "Speed of the middleware ÷ the usual limiter",
      hint: "further right is better; logarithmic scale",
      groups: applications.map(({ comparisons }) =>
        comparisons.map((one) => ratioBar(one.work, one.ratio)),
      ),
      isRatios: true,
    },
    section: sections[0]!,
    comparisons: applications.flatMap(({ comparisons }) => comparisons),
  };
}

function answerChecks(sections: readonly Section[]): Answer {
  const loads = sections.map((section, index) => ({ section, load: CHECK_LOADS[index]! }));
  const rows = loads.map(({ section, load }) => {
    const cells = [SLIDING, BUCKET].map((ours) =>
      showGain(ratio(section, FLEXIBLE, ours), "as fast"),
    );
    return `| ${load} | ${cells.join(" | ")} |`;
  });
  return {
    question: "How fast is a check in memory?",
    text:
      "Compared with rate-limiter-flexible, `check` is:\n\n" +
      `| with | sliding window | token bucket |\n|---|---|---|\n${rows.join("\n")}\n\n` +
      "A busy sliding window has about 21 spans, while the peer's fixed window is one counter.",
    name: "memory",
    chart: {
      title: "Time of a check in memory",
      hint: "less is better",
      groups: loads.map(({ section, load }) =>
        [SLIDING, BUCKET, FLEXIBLE].map((name) => {
          return { ...barOf(section, name), label: `${load}: ${name}` };
        }),
      ),
    },
    section: sections[0]!,
    comparisons: loads.map(({ section, load }) => ({
      work: `check in memory, ${load}`,
      other: FLEXIBLE,
      ratio: ratio(section, FLEXIBLE, SLIDING),
      headline: { setting: "`check` in memory", load },
    })),
  };
}
