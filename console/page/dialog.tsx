/** The dialog in which the user confirms an action, or edits a value. */
import type { JSX } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import { type Action, type ActionReply, isJson } from '../protocol.ts';
import { NoticeView } from './blocks.tsx';
import { Page } from './cells.tsx';
import { Diff } from './diff.tsx';
import { Alert } from './forms.tsx';
import { NO_RESPONSE, post } from './requests.ts';

/** The steps that the user must confirm during an edit. */
const DOUBTS = {
  discard: { warning: 'Your edit has not been saved.', label: 'Discard the edit' },
  save: { warning: 'Unlike the current value, the new value is not valid JSON.', label: 'Save anyway' },
} as const;

/** The contents of a dialog. */
export interface Draft {
  readonly action: Action;
  /** The user's input. */
  readonly text: string;
  /** Whether `action.content` is a newer value than the one that the user began to edit. */
  readonly hasConflict?: boolean;
}

interface ConfirmationProps {
  /** The caller keeps the draft, so that it outlives the dialog when the login expires. */
  readonly draft: Draft;
  readonly onChange: (change: Partial<Draft>) => void;
  readonly onFailure: () => void;
  /** Called when the dialog has closed, with the reply if the action was done. */
  readonly onClose: (reply: ActionReply | undefined) => void;
}

interface Progress {
  readonly isBusy: boolean;
  readonly error?: string;
  readonly doubt?: keyof typeof DOUBTS;
}

export function Confirmation({ draft, onChange, onFailure, onClose }: ConfirmationProps): JSX.Element {
  const { action, text } = draft;
  const { name, label, args, question, consequence, typed, content } = action;
  const { refusal } = useContext(Page);
  const dialog = useRef<HTMLDialogElement>(null);
  /** Set when the page closes the dialog, as opposed to the browser. */
  const outcome = useRef<{ readonly reply: ActionReply | undefined } | undefined>(undefined);
  const [{ isBusy, error, doubt }, setProgress] = useState<Progress>({ isBusy: false });
  useEffect(() => dialog.current?.showModal(), []);
  const isReady = refusal === undefined && !isBusy && (typed === undefined ? text !== content : text === typed);
  const mustStayOpen = isBusy || (content !== undefined && text !== content);
  const submitLabel = content === undefined ? label : 'Save';
  const close = (reply?: ActionReply): void => {
    outcome.current = { reply };
    dialog.current?.close();
  };
  const submit = async (): Promise<void> => {
    if (!isReady) return;
    setProgress({ isBusy: true });
    const body = content === undefined ? args : { ...args, value: text };
    const { status, reply } = await post<ActionReply>(`action/${name}`, body);
    // The route or the login has changed meanwhile.
    if (!dialog.current?.isConnected) return;
    if (reply.error !== undefined) {
      if ('retry' in reply && reply.retry !== undefined) onChange({ action: reply.retry, hasConflict: true });
      onFailure();
      const caveat = status === NO_RESPONSE ? ', so the action may or may not have happened' : '';
      return setProgress({ isBusy: false, error: reply.error + caveat });
    }
    close(reply);
  };
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (doubt !== undefined) setProgress({ isBusy: false });
    else if (isReady && action.isJson === true && !isJson(text)) setProgress({ isBusy: false, doubt: 'save' });
    else void submit();
  };
  const onEscape = (event: Event): void => {
    if (!mustStayOpen) return;
    event.preventDefault();
    if (!isBusy) setProgress({ isBusy: false, doubt: 'discard' });
  };
  const onClosed = (): void => {
    // Browsers do not let a page prevent a repeated Escape.
    if (outcome.current === undefined && mustStayOpen) dialog.current?.showModal();
    else onClose(outcome.current?.reply);
  };
  const onEdit = (change: Partial<Draft>): void => {
    if (doubt !== undefined) setProgress({ isBusy: false });
    onChange(change);
  };
  return (
    <dialog ref={dialog} class="card" aria-labelledby="question" onClose={onClosed} onCancel={onEscape}>
      <form onSubmit={onSubmit}>
        <h2 id="question">{question}</h2>
        <p>{consequence}</p>
        {refusal !== undefined && <NoticeView tone="warning" title={refusal} lines={[]} />}
        {content !== undefined && <ValueEditor draft={draft} onChange={onEdit} isBusy={isBusy} />}
        {typed !== undefined && <TypedField draft={draft} onChange={onChange} />}
        {doubt === undefined ? <Alert text={error} /> : <Alert text={DOUBTS[doubt].warning} tone="warning" />}
        {/* "Keep editing" takes the place of "Save", so that a repeated click or key press confirms nothing. */}
        <span class="buttons">
          <button type="button" disabled={isBusy} onClick={() => (doubt === 'save' ? void submit() : close())}>
            {doubt === undefined ? 'Cancel' : DOUBTS[doubt].label}
          </button>
          <button type="submit" class="primary" aria-disabled={doubt === undefined && !isReady}>
            {doubt === undefined ? submitLabel : 'Keep editing'}
          </button>
        </span>
      </form>
    </dialog>
  );
}

function TypedField({ draft, onChange }: Pick<ConfirmationProps, 'draft' | 'onChange'>): JSX.Element {
  return (
    <label>
      <span>
        Type <code>{draft.action.typed}</code> to confirm
      </span>
      <input
        value={draft.text}
        onInput={({ currentTarget }) => onChange({ text: currentTarget.value })}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
      />
    </label>
  );
}

function ValueEditor({
  draft,
  onChange,
  isBusy,
}: Pick<ConfirmationProps, 'draft' | 'onChange'> & { readonly isBusy: boolean }): JSX.Element {
  const { content = '' } = draft.action;
  return (
    <>
      {draft.hasConflict === true && (
        <label>
          Current value
          <textarea rows={4} value={content} readOnly />
        </label>
      )}
      <label>
        New value
        <textarea
          rows={8}
          value={draft.text}
          readOnly={isBusy}
          onInput={({ currentTarget }) => onChange({ text: currentTarget.value })}
          spellcheck={false}
        />
      </label>
      <Diff before={content} after={draft.text} />
    </>
  );
}
