import { isIP } from 'node:net';

/** Splits `HOST:PORT` or `[IPV6]:PORT`. Returns undefined for any other address. */
export function parseHostAndPort(address: string): { readonly host: string; readonly port: number } | undefined {
  const [, inBrackets, plain, port] = /^(?:\[(.+)\]|([\w.-]+)):(\d{1,5})$/.exec(address) ?? [];
  const host = inBrackets !== undefined && isIP(inBrackets) === 6 ? inBrackets : plain;
  return host === undefined || Number(port) > 65_535 ? undefined : { host, port: Number(port) };
}
