/** Configures a member for mutual TLS on its client and peer ports. */
import { join } from 'node:path';
import type { Authority } from './certificates.ts';
import type { MemberSpec } from './etcd.ts';

/**
 * Returns the TLS flags. The certificate and key must be `member.pem` and `member.key` in the authority's directory.
 * `clientUrls` may include a plaintext URL.
 */
export function secureArgs(
  spec: MemberSpec,
  { folder, certFile }: Authority,
  clientUrls = `https://${spec.endpoint}`,
): readonly string[] {
  const secure = (text: string): string => text.replaceAll('http://', 'https://');
  const files = {
    'cert-file': join(folder, 'member.pem'),
    'key-file': join(folder, 'member.key'),
    'trusted-ca-file': certFile,
  };
  const flags = {
    'listen-client-urls': clientUrls,
    'advertise-client-urls': clientUrls,
    'listen-peer-urls': secure(spec.peerListenUrl),
    'initial-advertise-peer-urls': secure(spec.peerUrl),
    'initial-cluster': secure(spec.initialCluster),
    ...(clientUrls.includes('https://') && files),
    ...Object.fromEntries(Object.entries(files).map(([flag, file]) => [`peer-${flag}`, file])),
  };
  return Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
}
