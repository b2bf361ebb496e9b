// The dashboard's buttons for actions such as a switchover, and the dialog that confirms one and sends its REST request.

import { type Action, clusterActions, memberActions } from '../diagnostics/status/advice/actions.ts'
import type { ClusterState, MemberState } from '../diagnostics/status/state.ts'
import { ask, signIn } from './ask.ts'
import { type ActionDialog, currentModel, type Model, updateModel } from './model.ts'
import { focus, SignIn, signInFields, textOf } from './sign-in.tsx'

/** The limit is long, because a switchover is answered only when it is over, and a restart takes as long as PostgreSQL needs. */
const LIMIT_MS = 90_000

export function ClusterActions({ state }: { readonly state: ClusterState }) {
  if (currentModel().access === 'read-only') return null
  return (
    <p class="actions">
      {clusterActions(state).map((action) => (
        <ActionButton key={action.name} action={action} />
      ))}
    </p>
  )
}

export function MemberActions(props: { readonly state: ClusterState; readonly member: MemberState }) {
  const { state, member } = props
  const actions = memberActions(state, member)
  if (actions.length === 0 || currentModel().access === 'read-only') return null
  return (
    <details class="menu">
      <summary aria-label={`Actions for ${member.name}`}>Actions</summary>
      <div>
        {actions.map((action) => (
          <ActionButton key={action.name} action={action} />
        ))}
      </div>
    </details>
  )
}

/** A menu closes with Escape, with a click elsewhere, and when one of its actions is chosen. */
export function closeMenusOnLeave(): void {
  const closeAllBut = (summary: Element | null): void => {
    for (const menu of document.querySelectorAll<HTMLDetailsElement>('.menu[open]')) {
      if (menu.contains(summary)) continue
      if (menu.contains(document.activeElement)) menu.querySelector('summary')?.focus()
      menu.open = false
    }
  }
  // The capturing phase comes before a dialog opens, which gives the focus back to where it was then.
  document.addEventListener(
    'click',
    ({ target }) => closeAllBut(target instanceof Element ? target.closest('summary') : null),
    true,
  )
  document.addEventListener('keydown', ({ key }) => key === 'Escape' && closeAllBut(null))
}

function ActionButton({ action }: { readonly action: Action }) {
  return (
    <button type="button" onClick={() => updateModel({ asked: { action, step: 'asked', answer: '' } })}>
      {action.label}
    </button>
  )
}

/** Previews an action before it runs, with its consequence and the same action as a command. */
export function Dialog({ model: { asked, access } }: { readonly model: Model }) {
  if (!asked) return null
  const { action, step, answer } = asked
  const isOver = step === 'done' || step === 'refused'
  const isSent = isOver || step === 'running'
  return (
    <dialog ref={open} onClose={close} aria-labelledby="asked">
      <form method="dialog" onSubmit={submit}>
        <h2 id="asked">{action.label}</h2>
        <p>{action.consequence}</p>
        <p>
          In a terminal: <code>{action.command}</code>
        </p>
        {access === 'open' && <p>Actions need authentication: set restapi.authentication, or use the command.</p>}
        {access === 'guarded' && !isOver && <ConfirmationFields asked={asked} />}
        <p role="alert">{step === 'running' ? 'In progress …' : answer}</p>
        <p class="actions">
          {access === 'guarded' && !isOver && (
            <button type="submit" class="do" disabled={step === 'running'}>
              {action.label}
            </button>
          )}
          <button type="button" onClick={close} ref={isSent ? focus : null}>
            {isSent ? 'Close' : 'Cancel'}
          </button>
        </p>
      </form>
    </dialog>
  )
}

function ConfirmationFields({ asked: { action, step } }: { readonly asked: ActionDialog }) {
  return (
    <>
      {action.confirmation !== null && (
        <label>
          Type {action.confirmation} to confirm
          <input name="confirmation" required autocomplete="off" />
        </label>
      )}
      {step === 'password' && <SignIn />}
    </>
  )
}

function open(element: HTMLDialogElement | null): void {
  if (element && !element.open) element.showModal()
}

function close(): void {
  document.querySelector('dialog')?.close()
  updateModel({ asked: null })
}

function submit(event: SubmitEvent): void {
  event.preventDefault()
  const { asked } = currentModel()
  if (!asked || !(event.currentTarget instanceof HTMLFormElement)) return
  const given = new FormData(event.currentTarget)
  const { confirmation } = asked.action
  if (confirmation !== null && textOf(given, 'confirmation') !== confirmation)
    return updateModel({ asked: { ...asked, answer: `That is not ${confirmation}.` } })
  if (given.has('password')) signIn(...signInFields(given))
  void run(asked.action)
}

async function run(action: Action): Promise<void> {
  const { method, path, body } = action.request
  updateModel({ asked: { action, step: 'running', answer: '' } })
  const answer = await ask(path, { method, body: body === null ? null : JSON.stringify(body), limitMs: LIMIT_MS })
  // A dialog that was closed meanwhile opens again with the answer, unless the user has begun another action.
  if ((currentModel().asked?.action ?? action) !== action) return
  if (answer === null)
    return updateModel({
      asked: { action, step: 'refused', answer: 'No answer: the action may have run, or may still run.' },
    })
  if (answer.status === 401)
    return updateModel({
      asked: { action, step: 'password', answer: 'Enter the user name and password of the REST API.' },
    })
  const step = answer.status < 300 ? 'done' : 'refused'
  // A JSON answer is not shown, because it is not meant for people.
  updateModel({ asked: { action, step, answer: answer.text.startsWith('{') ? 'Done.' : errorMessageOf(answer.text) } })
}

/** Some refusals come as an HTML error page, from which this takes the message. */
function errorMessageOf(text: string): string {
  const message = /Message: (.*)/.exec(text)?.[1]
  return (message ?? text).replaceAll(/<[^>]*>/g, '')
}
