/** Drills that change the pod template: all pods are replaced one at a time, and keep their volumes. */
import assert from 'node:assert/strict';
import { chmodSync } from 'node:fs';
import { Authority } from '../../harness/certificates.ts';
import type { Drill } from './drill.ts';
import { peerUrls, untilVoters } from './membership.ts';
import { withArguments } from './pods/set-spec.ts';

export const brokenPod: Drill = {
  name: 'broken-pod',
  claim: 'an update does not wait for a broken pod 0: quorum is lost for a while, but no data',
  isSmooth: false,
  async run(context) {
    const { set } = context;
    const load = await context.begin();
    await set.lose(0);
    await set.update(set.spec);
    await load.untilWritten();
    await set.schedule(0);
  },
};

export const otherOptions: Drill = {
  name: 'other-options',
  claim: 'members with data start with another service name and another bootstrap size',
  isSmooth: true,
  async run(context) {
    const { set } = context;
    // Pods 1 and 2 join later, so no flag contains their addresses.
    const load = await context.begin(3, '--bootstrap-size=1');
    await set.update({ ...withArguments(set.spec, '--peer-service=quorate-peers'), serviceName: 'quorate-peers' });
    await set.update(withArguments(set.spec, '--bootstrap-size=5'));
    await untilVoters(set.pods);
    await load.untilWritten();
  },
};

export const peersWithTls: Drill = {
  name: 'peers-with-tls',
  claim: 'two rolling updates switch peer traffic from plaintext to TLS without an outage',
  isSmooth: true,
  async run(context) {
    const { set } = context;
    const load = await context.begin();
    const authority = new Authority('members');
    const { certFile, keyFile } = authority.issue('member', { san: `DNS:*.${set.spec.serviceName}` });
    // The pods run as another user, which must be able to read the key.
    chmodSync(authority.folder, 0o755);
    chmodSync(keyFile, 0o644);
    const files = [`--peer-cert-file=${certFile}`, `--peer-key-file=${keyFile}`];
    await set.update(withArguments(set.spec, ...files, `--peer-trusted-ca-file=${authority.certFile}`));
    await load.untilWritten();
    await set.update(withArguments(set.spec, '--listen-peer-urls=https://0.0.0.0:2380'));
    await untilVoters(set.pods);
    for (const url of await peerUrls(set.pods)) assert.match(url, /^https:/);
    await load.untilWritten();
  },
};
