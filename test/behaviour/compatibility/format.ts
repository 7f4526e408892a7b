// A format that outlasts a process, or that passes between two versions.

import type { TestContext } from "vitest";

export interface StoredFormat<Sample> {
  /** Returns a sample as this version writes it. It must survive JSON. */
  record(context: TestContext): Promise<Sample>;
  /** Fails unless this version understands a sample of any version so far. */
  read(context: TestContext, sample: Sample): Promise<void>;
}
