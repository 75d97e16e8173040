//! A service can have many methods.
#![deny(warnings)]

#[rpcnet::service]
pub trait Large {
    async fn method_00(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_01(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_02(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_03(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_04(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_05(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_06(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_07(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_08(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_09(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_10(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_11(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_12(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_13(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_14(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_15(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_16(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_17(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_18(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_19(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_20(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_21(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_22(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_23(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_24(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_25(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_26(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_27(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_28(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_29(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_30(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_31(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_32(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_33(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_34(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_35(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_36(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_37(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_38(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_39(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_40(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_41(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_42(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_43(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_44(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_45(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_46(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_47(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_48(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_49(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_50(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_51(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_52(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_53(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_54(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_55(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_56(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_57(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_58(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_59(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_60(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_61(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_62(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_63(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_64(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_65(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_66(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_67(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_68(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_69(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_70(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_71(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_72(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_73(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_74(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_75(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_76(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_77(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_78(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_79(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_80(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_81(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_82(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_83(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_84(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_85(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_86(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_87(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_88(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_89(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_90(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_91(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_92(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_93(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_94(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_95(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_96(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_97(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_98(&self, number: u32, text: String) -> Result<u32, String>;
    async fn method_99(&self, number: u32, text: String) -> Result<u32, String>;
}

#[test]
fn main() {
    assert_eq!(LargeMethods::SERVICE.methods().len(), 100);
}

/// Defines a service whose methods return their names.
macro_rules! named {
    ($($(#[$cfg:meta])* $method:ident)*) => {
        #[rpcnet::service(blocking)]
        pub trait Named {
            $($(#[$cfg])* async fn $method(&self) -> String { stringify!($method).to_owned() })*
        }

        impl Named for () {}

        #[test]
        fn each_call_reaches_its_method_in_any_group() {
            let channel = async { Ok(rpcnet::InProcess::new(NamedServer::new(()))) };
            let client = NamedBlockingClient::new(channel).expect("a runtime");
            $($(#[$cfg])* assert_eq!(client.$method().expect("a response"), stringify!($method));)*
        }
    };
}

named!(a b c #[cfg(false)] d e f g h i j k l m n o p q r s t u v w x y z aa ab ac ad ae af ag #[cfg(false)] ah);
