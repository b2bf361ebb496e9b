export interface RequestAnswer {
  readonly ok: boolean
  readonly text: string
}
