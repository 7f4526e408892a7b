// `tidegate config check FILE`: prints all problems of a file, or a summary of the service it configures.

import { loadConfiguration } from "../../configuration.ts";
import { type Context, EXIT } from "../context.ts";
import { reportProblems, reportWarnings } from "../report-problems.ts";
import { sayAccess, sayPeers, sayRules, sayStore, writeTable } from "../summary.ts";

/** Checks the file together with the environment variables, as `serve` does. Returns 0, or 2 if there are problems. */
export async function checkConfig(file: string, context: Context): Promise<number> {
  const { environment, directory, stdout } = context;
  const loaded = await loadConfiguration({ file, environment, directory });
  if ("problems" in loaded) {
    reportProblems(loaded, context);
    return EXIT.unusable;
  }
  reportWarnings(loaded.warnings, context.stderr);
  const { configuration, variables } = loaded;
  const { host, ports } = configuration;
  stdout.write(`${file} is valid. \`tidegate serve --config ${file}\` would serve:\n\n`);
  stdout.write(
    writeTable([
      [
        "Listens",
        [`${host}, ports ${ports.http} (HTTP), ${ports.grpc} (gRPC), ${ports.admin} (admin)`],
      ],
      ...(configuration.socket ? [["Socket", [configuration.socket]] as const] : []),
      ["Store", [sayStore(configuration)]],
      ...sayAccess(configuration),
      ...sayPeers(configuration),
      ...sayRules(configuration),
      ...(variables.length === 0 ? [] : [["Set by", [variables.join(", ")]] as const]),
    ]),
  );
  return EXIT.ok;
}
