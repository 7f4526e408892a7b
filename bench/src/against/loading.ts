// The parts of "against" that compare the cost of loading the library: its cold start, its Lua script and its bundle.

import type { Effort } from "../benchmark.ts";
import {
  APPLICATIONS,
  BUNDLE_METHOD,
  COMPRESSED,
  measureBundle,
  NOT_COMPRESSED,
} from "../bundle/measure.ts";
import { SETUPS, tidegateSource } from "../cold-start/applications.ts";
import {
  describeMethod,
  measureColdStarts,
  measureScript,
  SCRIPT_METHOD,
} from "../cold-start/measure.ts";
import type { Bound, Section } from "../report/section.ts";
import { HERE, NO_SLOWER } from "./checkout.ts";
import { type Names, TITLE } from "./names.ts";

export async function runColdStart(path: string, names: Names, effort: Effort): Promise<Section[]> {
  const sections: Section[] = [];
  for (const setup of SETUPS) {
    const subjects = [names.there, names.here, names.again].map((contender) => {
      const checkout = contender === names.here ? HERE : path;
      return { contender, checkout, source: tidegateSource(setup, checkout) };
    });
    sections.push({
      title: `Against another checkout: a cold start ${setup.name}`,
      how: describeMethod(setup),
      measurements: await measureColdStarts(setup, subjects, effort),
      comparator: names.there,
      bounds: [boundOnGrowth(names)],
    });
  }
  return sections;
}

export async function runScript(path: string, names: Names): Promise<Section> {
  return {
    title: "Against another checkout: the Lua script",
    how: SCRIPT_METHOD,
    valuesTitle: "size",
    measurements: [
      await measureScript({ contender: names.there, checkout: path }),
      await measureScript({ contender: names.here, checkout: HERE }),
    ],
    comparator: names.there,
    bounds: [boundOnGrowth(names)],
  };
}

export async function runBundle(path: string, names: Names): Promise<Section[]> {
  const sections: Section[] = [];
  for (const [name, source] of Object.entries(APPLICATIONS)) {
    sections.push({
      title: `Against another checkout: the bundle of a limiter ${name}`,
      how: BUNDLE_METHOD,
      valuesTitle: COMPRESSED,
      measurements: [
        await measureBundle({ contender: names.there, checkout: path, source }),
        await measureBundle({ contender: names.here, checkout: HERE, source }),
      ],
      comparator: names.there,
      bounds: [
        { ...boundOnGrowth(names), title: `${COMPRESSED}, ${TITLE}` },
        { ...boundOnGrowth(names), title: `${NOT_COMPRESSED}, ${TITLE}`, column: NOT_COMPRESSED },
      ],
    });
  }
  return sections;
}

function boundOnGrowth({ here, there }: Names): Bound {
  return { title: TITLE, contender: here, against: there, atMost: 1 / NO_SLOWER };
}
