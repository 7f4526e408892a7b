// Compares memory and Redis over many random histories, and prints its progress.
// Started by `npm run explore -- differential`.

import { withEdges } from "tidegate-test-support/edges";
import { ALGORITHMS, historyArbitrary } from "tidegate-test-support/histories";
import { holdEqual } from "tidegate-test-support/hold-equal";
import { withLists } from "tidegate-test-support/list-histories";
import { startRedis } from "tidegate-test-support/redis-server";

/** Histories between two lines of progress. Each slice has its own seed, so that it can be replayed alone. */
const SLICE = 5_000;

const [histories = "10000", algorithm, seed = String(process.pid)] = process.argv.slice(2);
const count = Number(histories);
const chosen = ALGORITHMS.filter((one) => algorithm === undefined || one === algorithm);
if (!Number.isInteger(count) || count < 1 || chosen.length === 0 || !/^-?\d+$/.test(seed)) {
  const usage = "npm run explore -- differential HISTORIES [ALGORITHM] [SEED]";
  console.error(`Usage: ${usage}, with ALGORITHM one of ${ALGORITHMS.join(", ")}`);
  process.exit(2);
}

const server = await startRedis();
try {
  for (const one of chosen) await compare(one);
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  // The difference between the two decisions.
  if (error instanceof Error && error.cause instanceof Error) console.error(error.cause.message);
  process.exitCode = 1;
} finally {
  await server.stop();
}

async function compare(one: (typeof ALGORITHMS)[number]): Promise<void> {
  let done = 0;
  let answers = 0;
  for (let slice = 0; done < count; slice += 1) {
    const numRuns = Math.min(SLICE, count - done);
    const sliceSeed = Number(seed) + slice;
    const arbitrary = withEdges(withLists(historyArbitrary(one, true)));

    try {
      answers += await holdEqual(server, arbitrary, { numRuns, seed: sliceSeed });
    } catch (error) {
      console.error(`Replay: npm run explore -- differential ${numRuns} ${one} ${sliceSeed}`);
      throw error;
    }

    done += numRuns;
    console.log(`${one}: ${done} of ${count} histories, ${answers} answers equal`);
  }
}
