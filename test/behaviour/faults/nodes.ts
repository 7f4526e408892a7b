// The parent's side of the fault suite. Each node is a child process that runs node.ts. This file starts them, sends
// them the orders of orders.ts over IPC, and turns their answers into promises.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { Answer, NodeReport, Order, Phase, Setup, Unhandled } from "./orders.ts";

const NODE_PROGRAM = fileURLToPath(new URL("./node.ts", import.meta.url));

/** No node may outlive this process, even if a run is aborted. */
const liveChildren = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of liveChildren) child.kill("SIGKILL");
});

export interface Node {
  tell(order: Order): Promise<unknown>;
}

export class Nodes {
  readonly all: readonly NodeProcess[];
  /** Unhandled rejections of all nodes, and processes that ended unexpectedly. */
  readonly unhandled: string[] = [];

  constructor(count: number) {
    const onUnhandled = (what: string) => this.unhandled.push(what);
    this.all = Array.from({ length: count }, () => new NodeProcess(onUnhandled));
  }

  /** Sends an order to all nodes, and returns their answers. */
  async tell(order: Order): Promise<unknown[]> {
    return Promise.all(this.all.map((node) => node.tell(order)));
  }

  /** Lets each node create its limiter. */
  async open(setup: Setup): Promise<void> {
    await this.tell({ do: "open", setup });
  }

  /** Moves the load into a phase. The first call starts the load. */
  async phase(phase: Phase): Promise<void> {
    await this.tell({ do: "phase", phase });
  }

  /** Lets each node close its limiter and report its decisions. */
  async report(): Promise<NodeReport[]> {
    return (await this.tell({ do: "report" })) as NodeReport[];
  }

  async heapsUsed(): Promise<number[]> {
    return (await this.tell({ do: "heap" })) as number[];
  }

  async stop(): Promise<void> {
    await Promise.all(this.all.map((node) => node.stop()));
  }
}

/** One child process. Matches its answers to the orders by their ids. */
class NodeProcess implements Node {
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #pending = new Map<number, (answer: Answer) => void>();
  #lastId = 0;
  #isStopped = false;

  constructor(onUnhandled: (what: string) => void) {
    const child = fork(NODE_PROGRAM, [], {
      execArgv: ["--conditions=@tidegate/source"],
      // The node's stdout and stderr both go to our stderr.
      stdio: ["ignore", 2, 2, "ipc"],
    });
    this.#child = child;
    liveChildren.add(child);

    child.on("message", (message: Answer | Unhandled) => {
      if ("unhandled" in message) onUnhandled(message.unhandled);
      else this.#pending.get(message.id)?.(message);
    });

    this.#exited = once(child, "exit").then(([code, signal]) => {
      liveChildren.delete(child);
      if (!this.#isStopped) onUnhandled(`a node ended with ${code ?? signal}`);
      for (const [id, settle] of this.#pending) settle({ id, error: "the node ended" });
    });
  }

  tell(order: Order): Promise<unknown> {
    this.#lastId += 1;
    const id = this.#lastId;
    return new Promise((resolve, reject) => {
      this.#pending.set(id, ({ value, error }) => {
        this.#pending.delete(id);
        if (error === undefined) resolve(value);
        else reject(new Error(`${order.do}: ${error}`));
      });
      this.#child.send({ id, order }, (error) => {
        if (error !== null) this.#pending.get(id)?.({ id, error: error.message });
      });
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#child.kill("SIGKILL");
    await this.#exited;
  }
}
