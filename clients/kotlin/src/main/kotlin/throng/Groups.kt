package throng

import java.time.Instant

/** A channel of a group. */
data class GroupChannel(
    val channel: String,
    val isPrivate: Boolean,
    val isArchived: Boolean,
    val isDefault: Boolean,
)

/** The user's rights in a group. */
data class Rights(
    /** Names such as `send`, `kick` and `list_members`. */
    val permissions: List<String>,
    val roles: List<String>,
    /** Null unless the user is muted. */
    val mutedUntil: Instant?,
)

/** The channels in which a kick, a ban, a mute or a handover is not yet in effect, because their shard is unavailable. */
data class Fence(
    /** Up to 100 of them. */
    val pending: List<String>,
    /** The number of further ones. */
    val more: Int,
)

/** A member of a group. */
data class Member(
    val user: String,
    val roles: List<String>,
)

/** A page of members. It may be short, even empty, although another follows. */
data class MemberPage(
    val members: List<Member>,
    /** The cursor of the next page; null on the last. */
    val next: String?,
    /** The number of members of the whole group. */
    val count: Long,
)

/** A member that a search has found. */
class MemberMatch internal constructor(
    val user: String,
    /** Empty for none. */
    val displayName: String,
    val roles: List<String>,
)

/** The result of [Client.searchMembers]. */
class MemberMatches internal constructor(
    /** Sorted by the text that matched. */
    val members: List<MemberMatch>,
    /** Whether other members may match too. */
    val isIncomplete: Boolean,
)

/** A user's profile. Unset fields are empty. */
data class Profile(
    val user: String,
    val displayName: String,
    val avatarUrl: String,
    /** Text that the app defines. */
    val data: String,
)

/** The profile of a group or a channel. Unset fields are empty. */
data class Heading(
    val title: String,
    val topic: String,
)

/** Names profiles that the client has read and that may have changed. Read them again to get the next notice. */
data class ProfileChange(
    val users: List<String>,
    /** Groups whose own profile, or that of a channel, may have changed. */
    val groups: List<String>,
    /** Whether any profile may have changed, as after a reconnect. */
    val all: Boolean,
)
