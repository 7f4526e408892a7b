// The store on a database with compare-and-set keeps the contract of all stores. The built-in adapters run
// the same contract against real servers, in the release tests.

import { keyValueStore } from "tidegate/key-value";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { protocolOf } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll } from "vitest";
import { storeContract } from "../../../test/behaviour/integration/store-contract.ts";

beforeAll(extendTimeouts);

storeContract(
  "keyValueStore",
  async () => {
    const database = createMapDatabase();
    return { createStore: () => protocolOf(keyValueStore(database)), close: async () => {} };
  },
  { skip: false },
);
