/** Changes of the template: all pods are replaced, one by one, and keep their volumes. */
import assert from 'node:assert/strict';
import { chmodSync } from 'node:fs';
import { Authority } from '../harness/certificates.js';
import type { Drill } from './drill.js';
import { peerUrls, untilVoters } from './membership.js';
import { withArguments } from './pods/set-spec.js';

export const rollingUpdate: Drill = {
  name: 'rolling-update',
  claim: 'a rolling update costs no call',
  isSmooth: true,
  async run(stage) {
    const load = await stage.begin();
    await stage.set.update(stage.set.spec);
    await load.untilWritten();
  },
};

export const brokenPod: Drill = {
  name: 'broken-pod',
  claim: 'an update does not wait for a broken pod 0: it costs the majority for a while, and no data',
  isSmooth: false,
  async run(stage) {
    const { set } = stage;
    const load = await stage.begin();
    await set.lose(0);
    await set.update(set.spec);
    await load.untilWritten();
    await set.schedule(0);
  },
};

export const otherOptions: Drill = {
  name: 'other-options',
  claim: 'members with data start with another service name and another founding size',
  isSmooth: true,
  async run(stage) {
    const { set } = stage;
    // The other two have joined: no option says where they are.
    const load = await stage.begin(3, '--bootstrap-size=1');
    await set.update({ ...withArguments(set.spec, '--peer-service=quorate-peers'), serviceName: 'quorate-peers' });
    await set.update(withArguments(set.spec, '--bootstrap-size=5'));
    await untilVoters(set.pods);
    await load.untilWritten();
  },
};

export const peersWithTls: Drill = {
  name: 'peers-with-tls',
  claim: 'members in plain text change to TLS among themselves by two updates of the template, and keep serving',
  isSmooth: true,
  async run(stage) {
    const { set } = stage;
    const load = await stage.begin();
    const authority = new Authority('members');
    const { certFile, keyFile } = authority.issue('member', { san: `DNS:*.${set.spec.serviceName}` });
    // Pods are users of their own.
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
