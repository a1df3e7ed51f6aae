//! Record keys of devices, push tokens and sign-outs.

use throng_protocol::device::TokenDigest;
use throng_protocol::ids::DeviceId;

use super::*;

pub(crate) const DEVICE: u8 = 0x90;
pub(super) const SIGN_OUT: u8 = 0x91;
pub(crate) const TOKEN_OWNER: u8 = 0x92;

/// A device of a user.
pub fn device(user: UserNumber, name: &DeviceId) -> Key {
    Parts::new(DEVICE).u64(user.0).name(name.as_str()).done()
}

/// The devices of a user, as a range.
pub fn devices(user: UserNumber) -> (Bytes, Bytes) {
    let of_user = || Parts::new(DEVICE).u64(user.0);
    // The byte 0xff does not occur in UTF-8.
    (of_user().bytes(), of_user().u8(u8::MAX).bytes())
}

/// The devices of all users, as a range.
pub fn all_devices() -> (Bytes, Bytes) {
    (Parts::new(DEVICE).bytes(), Parts::new(DEVICE + 1).bytes())
}

/// The user and the name of a key of [`device`]; `None` for any other key.
pub fn device_of(key: &[u8]) -> Option<(UserNumber, DeviceId)> {
    let (user, name) = key.strip_prefix(&[DEVICE])?.split_first_chunk()?;
    let name = std::str::from_utf8(name.strip_suffix(&[0])?).ok()?;
    Some((UserNumber(u64::from_be_bytes(*user)), DeviceId::new(name).ok()?))
}

/// The last sign-out of a user.
pub fn sign_out(user: UserNumber) -> Key {
    Parts::new(SIGN_OUT).u64(user.0).done()
}

/// The owner of a push token.
pub fn token_owner(digest: TokenDigest) -> Key {
    let mut key = Parts::new(TOKEN_OWNER).done();
    key.extend_from_slice(&digest.0);
    key
}

/// The owners of all push tokens, as a range.
pub fn token_owners() -> (Bytes, Bytes) {
    (
        Parts::new(TOKEN_OWNER).bytes(),
        Parts::new(TOKEN_OWNER + 1).bytes(),
    )
}

/// The digest of a key of [`token_owner`]; `None` for any other key.
pub fn token_of(key: &[u8]) -> Option<TokenDigest> {
    key.strip_prefix(&[TOKEN_OWNER])?.try_into().ok().map(TokenDigest)
}
