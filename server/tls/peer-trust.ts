/** Detects a peer port that accepts the certificates of clients. Users and roles do not protect that port. */
import type { Advisory } from '../lib/advisory.js';
import type { Certificates } from './certificates.js';
import { chainOf, type Credentials, hasSameKey } from './credentials.js';

type PortTrust = Pick<Certificates, 'settings' | 'current'>;

export function peerTrustAdvisory(client: PortTrust, peer: PortTrust): Advisory | undefined {
  if (!client.settings.requiresCallerCert) return undefined;
  const { requiresCallerCert, allowedCns, allowedHostnames } = peer.settings;
  const restrictsNames = allowedCns.length + allowedHostnames.length > 0;
  if (requiresCallerCert && (restrictsNames || !trustsClientCa(peer.current, client.current))) return undefined;
  const separateCa = 'set --peer-trusted-ca-file to a CA that signs only peer certificates';
  return {
    code: 'peer-port-accepts-clients',
    problem: 'the peer port accepts the certificates of clients',
    effect: 'a client that reaches the port can act as a member, and read or change all data without a password',
    advice: requiresCallerCert
      ? `set --peer-cert-allowed-cn to the members' common names, or ${separateCa}`
      : separateCa,
  };
}

function trustsClientCa(peer: Credentials, client: Credentials): boolean {
  // A port without a CA file trusts the default CAs of Node.js.
  if (peer.authorities.length === 0) return client.authorities.length === 0;
  const known = [peer, client].flatMap(({ authorities, chain }) => [...authorities, ...chain]);
  // Keys are compared, because a renewed CA certificate verifies the same signatures as its predecessor.
  return client.authorities
    .flatMap((authority) => chainOf(authority, known))
    .some((issuer) => peer.authorities.some((trusted) => hasSameKey(trusted, issuer)));
}
