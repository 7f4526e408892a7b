// Runs several test files in this process, one after the other. Each is a suite, so its hooks apply only to its tests.

import { after, describe } from "node:test";
import { pathToFileURL } from "node:url";

const files = JSON.parse(process.env.TIDEGATE_TEST_BATCH);

for (const file of files) {
  const { promise, resolve } = Promise.withResolvers();
  describe(file, async () => {
    await import(pathToFileURL(file));
    // Without another suite at the end of this one, the runner would end the process.
    after(() => resolve());
  });
  await promise;
}
