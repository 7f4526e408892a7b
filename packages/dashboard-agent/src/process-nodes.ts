// The nodes of this process, with their names on the dashboard. Usually there is one, such as "shop@host:1234". If the
// application also joins on another Redis or prefix, that node is "shop@host:1234#2".

import { hostname } from "node:os";
import { threadId } from "node:worker_threads";
import type { Limiter } from "tidegate";
import type { DashboardHandle, StoreLink } from "tidegate/internal";
import { sharedByCopies } from "tidegate/internal/platform";
import type { LinkedHandle } from "./joined-limiter.ts";

/** A bundler may load several copies of this package. They use each other's nodes, but only through this interface. */
export interface ProcessNode {
  readonly application: string;
  /** Whether a store certainly has the node's Redis and prefix. */
  isOn(link: StoreLink): boolean;
  add(limiter: Limiter, internals: LinkedHandle): NonNullable<DashboardHandle["node"]>;
}

const nodesByName = () => sharedByCopies("joined", () => new Map<string, ProcessNode>());

export function listNodes(): ProcessNode[] {
  return [...nodesByName().values()];
}

/** Returns a name that no other node of this process has, and a function that removes the node again. */
export function registerNode(node: ProcessNode) {
  const nodes = nodesByName();
  const thread = threadId === 0 ? "" : `.${threadId}`;
  const firstName = `${node.application}@${hostname()}:${process.pid}${thread}`;

  let name = firstName;
  for (let number = 2; nodes.has(name); number += 1) name = `${firstName}#${number}`;

  nodes.set(name, node);
  return { name, unregister: () => nodes.delete(name) };
}
