import { signIn } from './ask.ts'

export function SignIn() {
  return (
    <>
      <label>
        User name
        <input name="username" required autocomplete="username" autofocus />
      </label>
      <label>
        Password
        <input name="password" type="password" required autocomplete="current-password" />
      </label>
    </>
  )
}

/** @returns name and password as they were typed */
export function signInFields(given: FormData): [name: string, password: string] {
  return [textOf(given, 'username'), textOf(given, 'password')]
}

export function textOf(given: FormData, name: string): string {
  const value = given.get(name)
  return typeof value === 'string' ? value : ''
}

/** The form stays until the member accepts the credentials. */
export function SignInForDetails() {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    if (event.currentTarget instanceof HTMLFormElement) signIn(...signInFields(new FormData(event.currentTarget)))
  }
  return (
    <details>
      <summary>Sign in to see error messages</summary>
      <form onSubmit={submit}>
        <SignIn />
        <button type="submit">Sign in</button>
      </form>
    </details>
  )
}
