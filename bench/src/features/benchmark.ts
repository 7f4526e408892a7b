// `npm run bench -- features [PATH] [WORDS]`: the processor time of each feature through each interface, beside the
// plain check, the peer, and the checkout at PATH. The words select rows.

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { describeCheckout, HERE } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import { measureClientFeatures } from "../clients/features.ts";
import { type Case, titleOf } from "./case.ts";
import { CASES, servicePolicies } from "./catalog/cases.ts";
import { MANY } from "./catalog/inputs.ts";
import { measureGroup } from "./measure.ts";
import { CERTIFICATE, Servers } from "./servers.ts";
import type { Checkout } from "./side.ts";
import { type Row, toSection } from "./table.ts";

/** @param args the words after the benchmark's name. */
export function createFeaturesBenchmark(args: readonly string[]): Benchmark {
  const isCheckout = args.length > 0 && existsSync(join(args[0]!, "packages", "tidegate"));
  const otherPath = isCheckout ? resolve(args[0]!) : undefined;
  const words = args.slice(isCheckout ? 1 : 0);

  return {
    name: "features",
    async *run(effort) {
      // Filling many keys takes a third of a quick run, so it only does that for a target, or for chosen rows.
      const isShort = effort.quick && words.length === 0;
      const cases = select(words).filter(
        ({ input, target }) => !isShort || input.keys < MANY.keys || target,
      );
      prepareChildren();
      const here = openCheckout(HERE);
      const other = otherPath === undefined ? undefined : openCheckout(otherPath);

      const rows = new Map<Case, Row>();
      const failed: string[] = [];
      for (const [name, group] of Map.groupBy(cases, groupOf)) {
        const startMs = performance.now();
        try {
          const measured = await measureGroup(group, effort, { here, other });
          for (const [index, row] of measured.entries()) rows.set(group[index]!, row);
        } catch (error) {
          console.error(error);
          failed.push(name);
        }
        await Promise.all([here.servers.stop(), other?.servers.stop()]);
        const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
        console.error(`${rows.size} of ${cases.length} rows are done; ${name} took ${seconds} s.`);
      }

      const ordered = cases.flatMap((measured) => rows.get(measured) ?? []);
      if (words.length === 0) ordered.push(...(await measureClientFeatures(effort)));
      yield toSection(ordered, otherPath && describeCheckout(otherPath));
      if (failed.length > 0) throw new Error(`a row has failed in: ${failed.join("; ")}`);
    },
  };
}

/** Returns the cases whose feature, interface and input contain all words, in any letter case. */
function select(words: readonly string[]): Case[] {
  const cases = CASES.filter((measured) =>
    words.every((word) => titleOf(measured).toLowerCase().includes(word.toLowerCase())),
  );
  if (cases.length === 0) throw new Error(`no row contains ${words.join(" and ")}`);
  return cases;
}

/** Cases with many keys are measured apart, because their heap would slow the others down. */
function groupOf(measured: Case): string {
  const { via, input } = measured.plain ?? measured;
  return input.keys < MANY.keys ? via.name : `${via.name} with many keys`;
}

function openCheckout(path: string): Checkout {
  return { path, servers: new Servers(path, servicePolicies()) };
}

function prepareChildren(): void {
  process.env.NODE_EXTRA_CA_CERTS = CERTIFICATE;
  // The library loads its drivers by require(), which must find them from another checkout too.
  process.env.NODE_PATH = `${HERE}node_modules`;
  // Some features have a monthly quota, which no Redis of a benchmark needs to save.
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ""} --disable-warning=TIDEGATE_STORE_NOT_PERSISTENT`;
  // Many processes load the same sources.
  process.env.NODE_COMPILE_CACHE = `${HERE}node_modules/.cache/bench-features`;
}
