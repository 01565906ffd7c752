import { checkServerIdentity, type PeerCertificate } from 'node:tls';

/**
 * Verifies that a certificate is valid for `host`, like `tls.checkServerIdentity`, but also accepts `*.service` for
 * StatefulSet pod names. Node.js rejects a wildcard followed by a single label, but no public CA issues one.
 */
export function identityProblem(host: string, shown: PeerCertificate): Error | undefined {
  const problem = checkServerIdentity(host, shown);
  const [, service] = /^[^.]+(\.[^.]+)\.?$/.exec(host.toLowerCase()) ?? [];
  if (problem === undefined || service === undefined) return problem;
  // In `subjectaltname`, Node.js quotes a name that contains a separator. Splitting at commas could then turn part of
  // that name into a forged one, so a list with quotes is ignored.
  const names =
    shown.subjectaltname?.includes('"') === true ? [] : (shown.subjectaltname?.toLowerCase().split(', ') ?? []);
  return names.includes(`dns:*${service}`) ? undefined : problem;
}
