export { ControlGroup } from '../test/harness/control-group.ts'
