/** Detects a peer port that trusts the certificates of clients. Users and roles do not protect that port. */
import type { Advisory } from '../lib/advisory.ts';
import { hostCertificateProblem } from './certificate-problems.ts';
import { chainOf, type Credentials, hasSameKey } from './credentials.ts';
import type { TlsSettings } from './tls-settings.ts';

interface PortTrust {
  readonly settings: TlsSettings;
  readonly current: Credentials;
  readonly requiresHostCertificate: boolean;
}

const SEPARATE_CA = 'set --peer-trusted-ca-file to a CA that signs only peer certificates';
const RESTRICT_PEERS = `set --peer-cert-allowed-cn to the members' common names, or ${SEPARATE_CA}`;

/** Returns whether the peer port trusts the CA of the clients, and has no list of allowed names. */
export function sharesClientCa(client: PortTrust, peer: PortTrust): boolean {
  const { allowedCns, allowedHostnames } = peer.settings;
  return allowedCns.length + allowedHostnames.length === 0 && trustsClientCa(peer.current, client.current);
}

/** Returns an advisory if the certificate of some client can pass as a member's. */
export function peerTrustAdvisory(client: PortTrust, peer: PortTrust): Advisory | undefined {
  const code = 'peer-port-accepts-clients';
  const problem = 'the peer port accepts the certificates of clients';
  const effect = 'a client that reaches the port can act as a member, and read or change all data without a password';
  if (peer.requiresHostCertificate) {
    const condition = 'if they name a host and allow server authentication';
    return { code, problem: `${problem} ${condition}`, effect, advice: RESTRICT_PEERS };
  }
  const isOpen = client.settings.requiresCallerCert && !peer.settings.requiresCallerCert;
  return isOpen ? { code, problem, effect, advice: SEPARATE_CA } : undefined;
}

/** Returns why peers that require a host certificate reject the certificate with which this member dials them. */
export function ownHostProblem({ certificate }: Credentials, { dialing }: TlsSettings): string | undefined {
  const problem = certificate && hostCertificateProblem(certificate);
  if (problem === undefined) return undefined;
  const option = dialing === undefined ? '--peer-cert-file' : '--peer-client-cert-file';
  return `${problem}, so peers reject it on new connections: replace the certificate of ${option}, ${RESTRICT_PEERS}`;
}

function trustsClientCa(peer: Credentials, client: Credentials): boolean {
  const known = [peer, client].flatMap(({ authorities, chain }) => [...authorities, ...chain]);
  // Keys are compared, because a renewed CA certificate verifies the same signatures as its predecessor.
  return client.authorities
    .flatMap((authority) => chainOf(authority, known))
    .some((issuer) => peer.authorities.some((trusted) => hasSameKey(trusted, issuer)));
}
