// A real nginx and a real Envoy, for tests of a client that reaches the service through a proxy.
//
// nginx offers the service in several ways that a client must cope with: over TLS, with a chunked body, and with a
// body that only the end of the connection delimits. It closes each connection after three requests. Its path
// /limited/ passes one request a second.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startEnvoy } from "../proxies/envoy-process.ts";

/** Starts both proxies in front of a port. `tlsFiles` is the folder with nginx's certificate and key. */
export async function startProxies(servicePort: number, tlsFiles: string) {
  const port = await freePort();
  const tlsPort = await freePort();
  const nginx = startNginx(nginxConfiguration({ port, tlsPort, servicePort, tlsFiles }));
  const envoy = await startEnvoy({ grpcPorts: [], appPort: servicePort });

  const url = `http://127.0.0.1:${port}`;
  await eventually(() => fetch(url));

  return {
    urls: {
      envoy: envoy.url,
      nginx: url,
      "nginx-chunked": `${url}/chunked`,
      "nginx-unframed": `${url}/unframed`,
      "nginx-tls": `https://127.0.0.1:${tlsPort}`,
    },
    async stop() {
      await Promise.all([nginx.stop(), envoy.stop()]);
    },
  };
}

function startNginx(configuration: string) {
  const directory = temporaryFolder("nginx");
  // The worker may run as another user.
  chmodSync(directory, 0o755);
  writeFileSync(join(directory, "nginx.conf"), configuration);

  const nginx = spawn("nginx", ["-p", directory, "-c", "nginx.conf", "-e", "stderr"], {
    stdio: "inherit",
  });
  const exited = once(nginx, "exit");
  process.on("exit", () => nginx.kill());

  return {
    stop() {
      nginx.kill();
      return exited;
    },
  };
}

interface NginxOptions {
  readonly port: number;
  readonly tlsPort: number;
  readonly servicePort: number;
  readonly tlsFiles: string;
}

function nginxConfiguration({ port, tlsPort, servicePort, tlsFiles }: NginxOptions): string {
  const forward = `proxy_pass http://127.0.0.1:${servicePort}/;`;
  // This filter changes nothing. But with any filter, nginx drops the Content-Length of a response.
  const dropLength = "sub_filter_types *; sub_filter absent absent;";
  // Keep the temporary files in nginx's own folder.
  const tempPaths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );

  return `daemon off; pid nginx.pid; events { worker_connections 2048; }
    http {
      access_log off; ${tempPaths.join(" ")}
      limit_req_zone $server_port zone=calls:1m rate=1r/s;
      server {
        listen 127.0.0.1:${port};
        listen 127.0.0.1:${tlsPort} ssl;
        ssl_certificate "${tlsFiles}certificate.pem";
        ssl_certificate_key "${tlsFiles}key.pem";
        keepalive_requests 3;
        location / { ${forward} }
        location /limited/ { ${forward} limit_req zone=calls; limit_req_log_level info; }
        location /chunked/ { ${forward} ${dropLength} }
        location /unframed/ { ${forward} ${dropLength} chunked_transfer_encoding off; }
      }
    }`;
}
