// An example of each log format that the reader knows.

import { AT, REQUEST } from "./support.ts";

const ALB_END =
  'ECDHE TLSv1.2 arn:aws:x "Root=1-5" "example.org" "-" 0 2026-01-31T12:00:00.1Z "forward" "-" "-"';
const FIELDS = "date time x-edge-location sc-bytes c-ip cs-method cs(Host) cs-uri-stem sc-status";

/** A line of each format, with the client 192.0.2.1. Some have the address of a server, too. */
export const SERVER_LOGS: readonly (readonly [name: string, log: string])[] = [
  // Web servers and Traefik, as text.
  ["Apache common", `192.0.2.1 - - ${AT} ${REQUEST} 200 5`],
  ["Apache combined", `192.0.2.1 - jane ${AT} ${REQUEST} 200 5 "-" "curl/8"`],
  ["Apache vhost_combined", `example.org:443 192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8"`],
  [
    "Apache vhost_combined, host by address",
    `198.51.100.1:80 192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "-"`,
  ],
  ["nginx with $host first", `example.org 192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8"`],
  ["nginx main", `192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8" "203.0.113.9"`],
  [
    "Traefik common",
    `192.0.2.1 - - ${AT} ${REQUEST} 200 5 "-" "curl/8" 17 "web" "http://198.51.100.1:80" 2ms`,
  ],
  // The same as JSON.
  [
    "nginx JSON",
    '{"time_local":"31/Jan/2026:12:00:00 +0000","remote_addr":"192.0.2.1","http_x_forwarded_for":""}',
  ],
  [
    "Caddy",
    '{"level":"info","ts":1769860800.5,"request":{"remote_ip":"198.51.100.1","client_ip":"192.0.2.1","uri":"/"}}',
  ],
  ["Caddy before 2.5", '{"ts":1769860800.5,"request":{"remote_addr":"192.0.2.1:63492"}}'],
  [
    "Traefik JSON",
    '{"ClientAddr":"192.0.2.1:632","ClientHost":"192.0.2.1","StartUTC":"2026-01-31T12:00:00.965891254Z",' +
      '"time":"2026-01-31T12:00:01Z"}',
  ],
  // AWS.
  [
    "AWS Application Load Balancer",
    "h2 2026-01-31T12:00:00.361692Z app/a/6 192.0.2.1:50718 198.51.100.1:80 0.000 0.003 0.000 200 200 29 805 " +
      `${REQUEST} "curl/8" ${ALB_END}`,
  ],
  [
    "AWS Application Load Balancer, without a target",
    `https 2026-01-31T12:00:00.3Z app/a/6 192.0.2.1:5 - -1 -1 -1 400 - 172 370 ${REQUEST} "curl/8" ${ALB_END}`,
  ],
  [
    "AWS Classic Load Balancer",
    "2026-01-31T12:00:00.072335Z my-elb 192.0.2.1:53016 198.51.100.1:80 0.00005 0.006 0.00003 200 200 0 5 " +
      `${REQUEST} "curl/8" - -`,
  ],
  [
    "AWS CloudFront",
    `#Version: 1.0\n#Fields: ${FIELDS}\n` +
      "2026-01-31 12:00:00 KIX56 5 192.0.2.1 GET example.org /a 200".replaceAll(" ", "\t"),
  ],
  // Proxies.
  [
    "Envoy",
    `[2026-01-31T12:00:00.310Z] ${REQUEST} 200 - 154 0 226 100 "203.0.113.9, 192.0.2.1" "curl/8" "cc21" ` +
      '"example.org" "tcp://198.51.100.1:80"',
  ],
  [
    "Istio",
    `[2026-01-31T12:00:00.736Z] ${REQUEST} 200 - via_upstream - "-" 0 605 4 3 "-" "curl/8" "200e" "httpbin:8000" ` +
      '"198.51.100.1:80" inbound|80|| 127.0.0.6:52027 198.51.100.1:80 192.0.2.1:35086 outbound_.8000 default',
  ],
  ["Traefik without a status", `192.0.2.1 - - ${AT} ${REQUEST} - - "-" "-" 1 "-" "-" 0ms`],
  [
    "HAProxy",
    `haproxy[1]: 192.0.2.1:333 [31/Jan/2026:12:00:00.655] in~ web/a 1/0/3/6/10 200 5 - - ---- 0/0 ${REQUEST}`,
  ],
  [
    "HAProxy for TCP",
    "192.0.2.1:333 [31/Jan/2026:12:00:00.655] in db/a 0/0/5007 212 -- 0/0/0/0/3 0/0",
  ],
  // Exports and variants.
  [
    "Cloudflare",
    '{"ClientIP":"192.0.2.1","EdgeStartTimestamp":1769860800500000000,"OriginIP":"198.51.100.1"}',
  ],
  [
    "CloudFront without a header",
    "2026-01-31\t12:00:00\tKIX56\t5\t192.0.2.1\tGET\texample.org\t/a\t200",
  ],
  ["a table with tabs", 'Timestamp\tClient_IP\tAgent\n2026-01-31 12:00:00\t192.0.2.1\ta, "b"'],
  ["nginx with the address twice", `192.0.2.1 - [192.0.2.1] - - ${AT} ${REQUEST} 200 5`],
  [
    "Istio JSON",
    '{"start_time":"2026-01-31T12:00:00.1Z","x_forwarded_for":null,"downstream_remote_address":"192.0.2.1:4"}',
  ],
];
