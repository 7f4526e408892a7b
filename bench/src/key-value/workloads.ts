// The workloads of the benchmark.

/** The titles of the databases, by the names of their adapters. */
export const DATABASES = { mysql: "MySQL", mongodb: "MongoDB", memcached: "Memcached" };

export type DatabaseName = keyof typeof DATABASES;

export interface Workload {
  readonly title: string;
  /** The number of limiters. Each check goes to a random one, as behind a load balancer. */
  readonly nodes: number;
  readonly inFlight: number;
  readonly keys: number;
}

export const WORKLOADS: readonly Workload[] = [
  { title: "one at a time, 500 keys, one node", nodes: 1, inFlight: 1, keys: 500 },
  { title: "one at a time, 500 keys, four nodes", nodes: 4, inFlight: 1, keys: 500 },
  { title: "64 in flight, one key, one node", nodes: 1, inFlight: 64, keys: 1 },
];
