/** Builds the handler for plain HTTP on the client port from the configuration. */
import { hostname } from 'node:os';
import type { ServerConfig } from '../config/config.js';
import { ClientHttp, type ClientHttpParts } from '../http/client-http.js';
import { OriginCheck } from '../http/origin-check.js';
import type { PlainHttp } from '../rpc/client-server.js';
import { receiveOverheadBytes } from '../rpc/client-services.js';

type Configured = Pick<
  ServerConfig,
  'advertiseClientUrls' | 'corsOrigins' | 'hostWhitelist' | 'listenClientUrls' | 'maxRequestBytes'
>;

export function plainHttpOf(
  { advertiseClientUrls, corsOrigins, hostWhitelist, listenClientUrls, maxRequestBytes }: Configured,
  parts: Omit<ClientHttpParts, 'originCheck' | 'messageBytesMax'>,
): PlainHttp {
  const named = [...listenClientUrls, ...advertiseClientUrls].map(({ host }) => host);
  const originCheck = new OriginCheck({ origins: corsOrigins, hosts: [...hostWhitelist, ...named, hostname()] });
  return new ClientHttp({ ...parts, originCheck, messageBytesMax: maxRequestBytes + receiveOverheadBytes });
}
