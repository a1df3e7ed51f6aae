package throng

import java.time.Instant

/** Who may join a group. */
class JoinPolicy internal constructor(
    /** Whether [Client.join] is refused. */
    val isClosed: Boolean,
    /** Whether only the app adds members: the group accepts no invitations, and no member can open it. */
    val isLocked: Boolean,
    /** Whether the user has the creator's rights, and so can call [Client.handOver]. */
    val isCreator: Boolean,
)

/** A valid invitation. */
class Invitation internal constructor(
    /** The secret that admits its holder. Pass it on together with the group's name. */
    val code: String,
    /** The member who created it; null for the app. */
    val inviter: String?,
    /** Its end, by the cluster's clock. */
    val expiresAt: Instant,
    /** The number of joins so far. */
    val uses: Long,
    /** The number of joins that it allows; null for no limit. */
    val usesMax: Long?,
)

/** The group to which a code invites. */
class InvitationPreview internal constructor(
    /** Empty for none. */
    val title: String,
    /** The number of its members. */
    val members: Long,
    /** Whether the user is one of them. */
    val isMember: Boolean,
)

internal fun throng.ffi.Invitation.toApi() = Invitation(code, inviter, instant(expiresMs), uses.toLong(), usesMax?.toLong())
