/**
 * Who may call a method at all. `anybody`: also without a token. `request`: whoever may do what the request says, which the member
 * decides. `user`: every user. `root`: who has that role. `change`: the same, and the log says who it was. `userHere`, `rootHere`: as
 * `user` and `root`, but without a leader this member's own state decides, because people want to know why there is none.
 */
export type AccessRule = 'anybody' | 'request' | 'user' | 'root' | 'change' | 'userHere' | 'rootHere';
