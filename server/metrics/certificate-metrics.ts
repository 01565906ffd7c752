/** Exports certificate expiry even during startup, when peers may be rejecting this member's certificate. */
import type { MetricSet } from './metric-set.js';

const ports = ['client', 'peer'] as const;

/** The certificate expiry of each port, in Unix milliseconds. Undefined if the port has no certificate. */
export type CertificateExpiries = Readonly<
  Record<(typeof ports)[number], { readonly endsAt: number | undefined } | undefined>
>;

export function addCertificateMetrics(metrics: MetricSet, certificates: CertificateExpiries): void {
  metrics.gauges(
    'quorate_certificate_end_time_seconds',
    'Earliest expiry in the certificate chain of a port, in Unix time.',
    () =>
      ports.flatMap((port) => {
        const endsAt = certificates[port]?.endsAt;
        return endsAt === undefined ? [] : [[{ port }, endsAt / 1_000] as const];
      }),
  );
}
