import { checkServerIdentity, type PeerCertificate } from 'node:tls';

/**
 * Checks that a certificate is valid for `host`. Unlike Node.js, it also accepts a two-label wildcard such as
 * `*.service`, which matches the pods of a StatefulSet within their namespace. Node.js rejects these to exclude
 * `*.com`, but no public CA issues such a certificate.
 */
export function identityProblem(host: string, presented: PeerCertificate): Error | undefined {
  const problem = checkServerIdentity(host, presented);
  const [, service] = /^[^.]+(\.[^.]+)\.?$/.exec(host.toLowerCase()) ?? [];
  if (problem === undefined || service === undefined) return problem;
  // Node.js joins the subject alternative names with ', ' and quotes a name that itself contains such characters.
  // Ignore a list with quotes: splitting it could turn part of a crafted name into a matching wildcard.
  const names =
    presented.subjectaltname?.includes('"') === true ? [] : (presented.subjectaltname?.toLowerCase().split(', ') ?? []);
  return names.includes(`dns:*${service}`) ? undefined : problem;
}
