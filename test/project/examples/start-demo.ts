// Starts examples/demo in a process of its own.

import { type Running, start } from "../../../packages/server/test/cli/support.ts";
import { ROOT } from "../../tidy/repository-files.ts";

export function startDemo(
  args: readonly string[],
  environment: Record<string, string> = {},
): Running {
  const nodeOptions = ["--conditions=@tidegate/source"];
  return start(args, { file: `${ROOT}examples/demo/main.ts`, nodeOptions, environment });
}
