//! Three versions of a service, for `buf breaking`. Only their descriptions are used.

pub(crate) mod first {
    #[derive(serde::Serialize, serde::Deserialize)]
    enum Role {
        Reader,
        Owner,
    }

    #[derive(serde::Serialize, serde::Deserialize)]
    pub(crate) struct User {
        name: String,
        age: u32,
        role: Role,
    }

    #[rpcnet::service]
    pub(crate) trait Users {
        async fn add(&self, team: String, user: User) -> Result<u64, String>;
    }
}

/// Renames a type and reorders its fields. Adds a variant, a field, an argument and a method, each before the others.
pub(crate) mod compatible {
    #[derive(serde::Serialize, serde::Deserialize)]
    enum Role {
        Guest,
        Reader,
        Owner,
    }

    #[derive(serde::Serialize, serde::Deserialize)]
    pub(crate) struct Member {
        email: Option<String>,
        role: Role,
        age: u32,
        name: String,
    }

    #[rpcnet::service]
    pub(crate) trait Users {
        async fn count(&self) -> Result<u64, String>;
        async fn add(&self, reason: Option<String>, team: String, user: Member) -> Result<u64, String>;
    }
}

/// Removes a field.
pub(crate) mod breaking {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(crate) struct User {
        name: String,
        age: u32,
    }

    #[rpcnet::service]
    pub(crate) trait Users {
        async fn add(&self, team: String, user: User) -> Result<u64, String>;
    }
}
