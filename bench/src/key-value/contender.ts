// One library on one database, in its own process. Arguments: the library's name, the database's name, the folder of
// a project with the packed library and the drivers, the URL of the server, and its process id.

import { createRequire } from "node:module";
import { patient } from "tidegate-test-support/patient-policies";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import { closedLoop } from "../process/load.ts";
import { chooseLimit } from "../process/trial.ts";
import { requireAllowed, verifyLimiter, wasAllowed } from "../verify.ts";
import { connect, openFlexible } from "./flexible.ts";
import { type DatabaseName, WORKLOADS, type Workload } from "./workloads.ts";

/** Rejects if the request is denied, and on an error. */
type Check = (key: string) => Promise<unknown>;

const [name, databaseName, project, url, serverPid] = process.argv.slice(2) as [
  string,
  DatabaseName,
  string,
  string,
  string,
];
/** Large enough that nothing is denied. */
const LIMIT = chooseLimit(1_000_000_000);
const WARM_UP_CHECKS = 3_000;
const WARM_UP_IN_FLIGHT = 8;

const require = createRequire(`${project}/package.json`);
/** By its path, because the export condition of this process would lead to the sources. */
const loadPacked = (file: string) => require(`./node_modules/tidegate/dist/${file}.js`);
const client = connect(databaseName, url, require);
/** memcachedStore() takes no client. */
const connection = databaseName === "memcached" ? { url } : { client };
/** Equal options on one client would give all nodes one store, so each gets another size. */
let maxValueBytes = 50_000;

async function withTidegate(): Promise<Check> {
  const { createLimiter, fixedWindow }: typeof import("tidegate") = loadPacked("index");
  maxValueBytes += 1;
  const limiter = createLimiter({
    store: loadPacked(databaseName)[`${databaseName}Store`]({ ...connection, maxValueBytes }),
    policies: patient({ api: { limits: [fixedWindow({ limit: LIMIT, window: "1d" })] } }),
  });
  return async (key) => requireAllowed(await limiter.check({ policy: "api", key }));
}

async function withFlexible(): Promise<Check> {
  const limiter = await openFlexible(databaseName, client, { points: LIMIT, duration: 86_400 });
  return (key) => limiter.consume(key);
}

/** The limiters and the keys of one workload. */
class Fleet {
  readonly workload: Workload;
  readonly #nodes: readonly Check[];
  readonly #prefix = crypto.randomUUID().slice(0, 8);
  #sent = 0;

  constructor(workload: Workload, nodes: readonly Check[]) {
    this.workload = workload;
    this.#nodes = nodes;
  }

  check(key: string): Promise<unknown> {
    return this.#nodes[Math.floor(Math.random() * this.#nodes.length)]!(key);
  }

  /** Returns the processor time of a check in this process and in the server together, in microseconds. */
  async measure(durationMs: number): Promise<number> {
    // Warm up until each key is in the database, and the code is compiled.
    while (this.#sent < WARM_UP_CHECKS) await this.#run(WARM_UP_IN_FLIGHT, 100);

    const before = { sent: this.#sent, usedUs: readUsedUs() };
    await this.#run(this.workload.inFlight, durationMs);
    return (readUsedUs() - before.usedUs) / (this.#sent - before.sent);
  }

  #run(inFlight: number, durationMs: number): Promise<unknown> {
    const send = () => this.check(`${this.#prefix}:${this.#sent++ % this.workload.keys}`);
    return closedLoop(send, inFlight, durationMs);
  }
}

function readUsedUs(): number {
  const serverMs = cpuMsOf(Number(serverPid));
  if (Number.isNaN(serverMs)) throw new Error(`cannot read the processor time of ${databaseName}`);

  const { user, system } = process.cpuUsage();
  return user + system + 1_000 * serverMs;
}

const fleets: Fleet[] = [];
for (const workload of WORKLOADS) {
  const nodes: Check[] = [];
  while (nodes.length < workload.nodes) {
    nodes.push(await (name === "Tidegate" ? withTidegate() : withFlexible()));
  }
  fleets.push(new Fleet(workload, nodes));
}

/** Returns the microseconds of a check, by the title of the workload. */
async function measure({ durationMs }: Request): Promise<Record<string, number>> {
  const times: Record<string, number> = {};
  for (const fleet of fleets) {
    times[fleet.workload.title] = await fleet.measure(durationMs as number);
  }
  return times;
}

async function trial(): Promise<void> {
  for (const fleet of fleets) await verifyLimiter(name, (key) => wasAllowed(fleet.check(key)));
}

answerMeasurements(measure, trial);
