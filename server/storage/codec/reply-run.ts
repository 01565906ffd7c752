/**
 * Run-length encodes a session's replies to consecutive plain puts. Their sequence numbers and revisions each rise by
 * one and their results are equal, so the last reply and a count represent the whole run in one record. The record
 * stays until a later reply overwrites its slot, and by then the client has acknowledged the whole run.
 */
import type { SessionReply, StateWrite } from '../../state/model/result.js';
import { isPlain } from './plain-reply.js';

export class ReplyRun {
  #last: SessionReply | undefined;
  #before = 0;

  /** Adds the reply to the run. Returns false if it does not continue the run. */
  add(reply: SessionReply): boolean {
    const last = this.#last;
    if (last === undefined) {
      if (!isPlain(reply)) return false;
      this.#last = reply;
      return true;
    }
    const { session, sequence, revision } = reply;
    const isNext = session === last.session && sequence === last.sequence + 1 && revision === last.revision + 1;
    if (!isNext || !isPlain(reply)) return false;
    this.#last = reply;
    this.#before += 1;
    return true;
  }

  /** Returns the write that represents the run, and resets the run. Returns undefined if the run is empty. */
  take(): StateWrite | undefined {
    const last = this.#last;
    if (last === undefined) return undefined;
    const reply = this.#before === 0 ? last : { ...last, before: this.#before };
    this.#last = undefined;
    this.#before = 0;
    return { kind: 'putReply', reply };
  }
}
