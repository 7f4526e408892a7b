// The limiters of one test of the fault suite.
//
// A scene is a store of its own, with all limiters that the test opens on it. Each limiter stands for a node of an
// application. It has one policy, "api", and records its warnings. The source of a decision shows whether the store
// has decided ("store") or has failed ("fail-open").

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type PolicyOptions, type Store, type Warning } from "tidegate";
import { eventually } from "./time.ts";

/** The units of each key. */
export const LIMIT = 1_000;
/** The password of each store that has one. No warning and no error may contain it. */
export const PASSWORD = "sesame-4711";

/** A window of a century, which does not end during a test. */
const limits = [fixedWindow({ limit: LIMIT, window: "36500d" })];

export class Scene {
  readonly createStore: () => Store;
  readonly #nodes: Node[] = [];

  constructor(createStore: () => Store) {
    this.createStore = createStore;
  }

  /** Creates a limiter that fails open. By default it has its own connection, as another process would. */
  open(policy: Partial<PolicyOptions> = {}, store = this.createStore()): Node {
    const node = new Node(store, policy);
    this.#nodes.push(node);
    return node;
  }

  /** Closes all limiters, and asserts that no warning gave the password away. */
  async close(): Promise<void> {
    await Promise.all(this.#nodes.map(({ limiter }) => limiter.close()));

    const warnings = this.#nodes.flatMap((node) => node.warnings);
    for (const { message } of warnings) assert.ok(!message.includes(PASSWORD), message);
  }
}

/** One limiter, and the warnings that it has given. */
export class Node {
  readonly warnings: Warning[] = [];
  readonly limiter;

  constructor(store: Store, policy: Partial<PolicyOptions>) {
    this.limiter = createLimiter({
      store,
      policies: { api: { limits, timeout: "1s", onStoreFailure: "allow", ...policy } },
      telemetry: { onWarning: (warning) => this.warnings.push(warning) },
    });
  }

  check(key: string, cost = 1) {
    return this.limiter.check({ policy: "api", key, cost });
  }

  /** Checks a key, and returns the source of the decision. */
  async take(key: string): Promise<string> {
    return (await this.check(key)).source;
  }

  /** Waits until the store decides a check. */
  ready(): Promise<void> {
    return eventually(async () => assert.equal(await this.#takeFreshKey(), "store"));
  }

  /** Returns the units in use, as soon as the store answers. */
  used(key: string): Promise<number> {
    return eventually(async () => {
      const { source, remaining } = await this.limiter.peek({ policy: "api", key });
      assert.equal(source, "store");
      return LIMIT - remaining;
    });
  }

  /** Returns the messages of the warnings so far that have this code. */
  messagesOf(code: string): string[] {
    return this.warnings.filter((warning) => warning.code === code).map(({ message }) => message);
  }

  /** Makes checks until there is a warning with this code, and returns its message. */
  warns(code: string): Promise<string> {
    return eventually(async () => {
      await this.#takeFreshKey();
      const [message] = this.messagesOf(code);
      return message ?? assert.fail(`no ${code} in ${JSON.stringify(this.warnings)}`);
    });
  }

  #takeFreshKey(): Promise<string> {
    return this.take(crypto.randomUUID());
  }
}
