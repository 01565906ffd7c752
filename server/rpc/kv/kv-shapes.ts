/** The fields of a TxnRequest that hold nested messages, by field number, so that `wireFault` can check them too. */
import { FLAT, type MessageShape } from '../framing/wire-check.js';

interface RecursiveShape extends MessageShape {
  [field: number]: MessageShape;
}

const requestOp: RecursiveShape = { 1: FLAT, 2: FLAT, 3: FLAT };

export const txnRequestShape: MessageShape = { 1: FLAT, 2: requestOp, 3: requestOp };

requestOp[4] = txnRequestShape;
