/** The subject of the `tls` benchmark: a cluster that uses mutual TLS on its client and peer ports. */
import { Authority } from '../../harness/certificates.ts';
import type { MemberSpec } from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';
import { secureArgs } from '../../harness/secure-members.ts';
import type { Contender } from './contender.ts';
import { startCluster } from './lineup.ts';

export async function startWithTls(nodeArgs: readonly string[]): Promise<Contender> {
  const authority = new Authority();
  const [, { cert, key }] = [authority.issue('member'), authority.issue('client')];
  // The test harness connects in plaintext, so each member gets a second client port for TLS.
  const ports = [await freePort(), await freePort(), await freePort()];
  const secureEndpoints = new Map<string, string>();
  const argsOf = (spec: MemberSpec): readonly string[] => {
    const secure = `127.0.0.1:${ports.pop()}`;
    secureEndpoints.set(spec.endpoint, secure);
    return secureArgs(spec, authority, `http://${spec.endpoint},https://${secure}`);
  };
  const contender = await startCluster('TLS', true, { program: 'quorate', nodeArgs, argsOf });
  const endpoint = secureEndpoints.get(contender.target.endpoint) ?? '';
  return { ...contender, target: { program: 'quorate', endpoint, tls: { ca: authority.cert, cert, key } } };
}
