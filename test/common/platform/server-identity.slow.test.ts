import type { PeerCertificate } from 'node:tls';
import { expect, it } from 'vitest';
import { identityProblem } from '../../../common/platform/server-identity.ts';

const certificateFor = (subjectaltname: string): PeerCertificate =>
  ({ subject: {}, subjectaltname }) as PeerCertificate;

const cases = [
  { host: 'quorate-0.quorate-headless', names: 'DNS:*.quorate-headless', isFor: true },
  { host: 'Quorate-0.quorate-headless', names: 'DNS:quorate, DNS:*.Quorate-Headless', isFor: true },
  { host: 'quorate-0.quorate-headless.default.svc', names: 'DNS:*.quorate-headless.default.svc', isFor: true },
  { host: 'quorate-0.other', names: 'DNS:*.quorate-headless', isFor: false },
  { host: 'a.quorate-0.quorate-headless', names: 'DNS:*.quorate-headless', isFor: false },
  { host: 'quorate-headless', names: 'DNS:*.quorate-headless', isFor: false },
  { host: '10.0.0.1', names: 'DNS:*.quorate-headless', isFor: false },
  { host: 'quorate-0.quorate-headless', names: 'URI:x, DNS:"a, DNS:*.quorate-headless, DNS:b"', isFor: false },
];

it.each(cases)(
  'TLS host name verification of a certificate for $names against the host $host returns match = $isFor',
  ({ host, names, isFor }) => {
    expect(identityProblem(host, certificateFor(names)) === undefined).toBe(isFor);
  },
);
