/**
 * Checks with reverse DNS whether an IP address belongs to a pod of this member's headless Service. Unlike the record of
 * a pod's name, the PTR record of a pod's new address is rarely in a DNS cache, so it is current in a rolling update.
 */
import { Resolver } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';

export interface DnsSettings {
  /** The file with the search domains. */
  readonly resolvConf: string;
  /** Default: the name servers of the system. */
  readonly servers?: readonly string[];
  readonly timeoutMs: number;
}

/** The timeout is short because a starting member waits for the lookup. */
const SYSTEM_DNS: DnsSettings = { resolvConf: '/etc/resolv.conf', timeoutMs: 1_000 };

/** Returns whether `ip` has a name in the Service of `ownHost` (POD.SERVICE). Returns false if the lookup fails. */
export async function isServicePod(ip: string, ownHost: string, dns: DnsSettings = SYSTEM_DNS): Promise<boolean> {
  const [names, domains] = await Promise.all([reverseLookup(ip, dns), searchDomains(dns)]);
  const service = parentDomain(ownHost);
  const qualified = [service, ...domains.map((domain) => `${service}.${domain}`)].map(canonical);
  return names.some((name) => qualified.includes(canonical(parentDomain(name))));
}

async function reverseLookup(ip: string, { servers, timeoutMs }: DnsSettings): Promise<readonly string[]> {
  const resolver = new Resolver();
  if (servers !== undefined) resolver.setServers(servers);
  // The resolver's own timeout applies to each attempt at each server.
  const timer = setTimeout(() => resolver.cancel(), timeoutMs);
  const names = await resolver.reverse(ip).catch(() => []);
  clearTimeout(timer);
  return names;
}

async function searchDomains({ resolvConf }: DnsSettings): Promise<readonly string[]> {
  const text = await readFile(resolvConf, 'utf8').catch(() => '');
  return /^search[ \t](.*)/m.exec(text)?.[1]?.match(/\S+/g) ?? [];
}

function parentDomain(name: string): string {
  return name.slice(name.indexOf('.') + 1);
}

function canonical(name: string): string {
  return name.toLowerCase().replace(/\.$/, '');
}
