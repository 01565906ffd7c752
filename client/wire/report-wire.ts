/**
 * Encodes the RPC Diagnosis.Report. The generated service is loaded on first use, which is too late for a process that
 * exits because its leader has failed.
 */
import type { OutcomeKind } from '#common/work-outcomes.js';
import { ByteWriter } from './byte-writer.js';

/** `WorkOutcome` in diagnosis.proto describes the fields. */
export interface WireOutcome {
  readonly kind: OutcomeKind;
  readonly name: Buffer;
  readonly partition: number;
  readonly token: number;
  readonly count: number;
  readonly durationMs: number;
  readonly error: string;
  readonly client: string;
}

function encodeOutcomes(outcomes: readonly WireOutcome[]): ByteWriter {
  const writer = new ByteWriter();
  for (const outcome of outcomes) {
    const begun = writer.begin(1);
    writer.bytes(1, undefined, outcome.kind);
    writer.bytes(2, undefined, outcome.name);
    writer.number(3, outcome.partition);
    writer.number(4, outcome.token);
    writer.number(5, outcome.count);
    writer.number(6, outcome.durationMs);
    writer.bytes(7, undefined, outcome.error);
    writer.bytes(8, undefined, outcome.client);
    writer.end(begun);
  }
  return writer;
}

/** The service definition for `AdminRpc`. The request is the list of outcomes. */
export const REPORT_SERVICE = {
  fullName: 'quorate.v1.Diagnosis',
  methods: {
    report: {
      name: 'Report',
      requestType: { fromPartial: (outcomes: readonly WireOutcome[]) => outcomes, encode: encodeOutcomes },
      responseType: { decode: () => undefined },
    },
  },
} as const;
