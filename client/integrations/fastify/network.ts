import { isIPv6 } from 'node:net';

/** Returns the /64 network of an IPv6 address, because one subscriber owns all of it. An IPv4 address stays whole. */
export function callerNetwork(ip: string): string {
  if (!isIPv6(ip)) return ip;
  // The URL parser normalizes every notation to lowercase hexadecimal groups, but accepts no zone ID.
  const normal = new URL(`http://[${ip.replace(/%.*/, '')}]`).hostname.slice(1, -1);
  const [head = [], tail = []] = normal.split('::').map((part) => part.split(':').filter(Boolean));
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail];
  // Dual-stack sockets and NAT64 gateways put all IPv4 callers into one /96.
  const isIPv4 = ['0:0:0:0:0:ffff', '64:ff9b:0:0:0:0'].includes(groups.slice(0, 6).join(':'));
  if (!isIPv4) return `${groups.slice(0, 4).join(':')}::/64`;
  const hex = groups.slice(6).map((group) => group.padStart(4, '0'));
  return Buffer.from(hex.join(''), 'hex').join('.');
}
