/** Benchmarks the cost of TLS: compares a plaintext cluster with one that uses TLS on client and peer ports. */
import { Authority } from '../harness/certificates.js';
import { Cluster } from '../harness/cluster.js';
import { freePort } from '../harness/ports.js';
import { secureArgs } from '../harness/secure-members.js';
import { endBoth, longRaftTimeouts, sideBySide, type SideBySideOptions } from './side-by-side.js';

export async function runTls(options: SideBySideOptions): Promise<string> {
  const authority = new Authority();
  const [, { cert, key }] = [authority.issue('member'), authority.issue('client')];
  // The test harness connects in plaintext, so each member gets a second client port for TLS.
  const securePorts = new Map<string, number>();
  for (const name of ['m1', 'm2', 'm3']) securePorts.set(name, await freePort());
  const shared = { program: 'quorate', nodeArgs: options.nodeArgs, extraArgs: longRaftTimeouts } as const;
  const plain = await Cluster.start(shared);
  const secure = await Cluster.start({
    ...shared,
    argsOf: (spec) =>
      secureArgs(spec, authority, `http://${spec.endpoint},https://127.0.0.1:${securePorts.get(spec.name)}`),
  });
  try {
    const [open, closed] = [await plain.untilLeadership(), await secure.untilLeadership()];
    const tls = { ca: authority.cert, cert, key };
    const endpoint = `127.0.0.1:${securePorts.get(closed.leader.name)}`;
    return await sideBySide(
      [
        { cluster: plain, endpoint: open.leader.spec.endpoint },
        { cluster: secure, endpoint, tls },
      ],
      'plain, TLS',
      options,
    );
  } finally {
    await endBoth(plain, secure);
  }
}
