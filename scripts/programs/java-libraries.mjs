// Downloads libraries from Maven Central into node_modules/.cache/java.

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cacheDirectory, installOnce } from "./install-once.mjs";

/** The directory of a library and of those that it needs. `library` is "group:artifact:version". */
export function javaDirectory(library) {
  return cacheDirectory("java", library.replaceAll(":", "-"), "target", "dependency");
}

/** Downloads the library unless it was downloaded before. Returns the reason if that failed, else undefined. */
export function downloadJavaLibrary(library) {
  const directory = javaDirectory(library);
  const project = join(directory, "..", "..");
  const [group, artifact, version] = library.split(":");
  mkdirSync(project, { recursive: true });
  writeFileSync(
    join(project, "pom.xml"),
    `<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidegate</groupId><artifactId>libraries</artifactId><version>0</version>
  <dependencies><dependency>
    <groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version>
  </dependency></dependencies>
</project>
`,
  );
  const command = ["mvn", "--quiet", "--file", project, "dependency:copy-dependencies"];
  return installOnce({ directory, name: library, command, remedy: "https://maven.apache.org" });
}
